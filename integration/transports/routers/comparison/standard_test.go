package comparison_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/alexedwards/scs/v2"
	"github.com/alexedwards/scs/v2/memstore"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/klauspost/compress/gzhttp"
	"github.com/rs/cors"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
)

// sessionKey is the key of a function that changes the session, if there is one.
type sessionKey struct{}

func always[M any](m M) func() M { return func() M { return m } }

// standardMiddlewares are the common ones for net/http.
var standardMiddlewares = map[string]func() protection{
	"nothing":        always(func(h http.Handler) http.Handler { return h }),
	"TimeoutHandler": always(func(h http.Handler) http.Handler { return http.TimeoutHandler(h, time.Hour, "") }),
	"MaxBytes":       always(func(h http.Handler) http.Handler { return http.MaxBytesHandler(h, 1000) }),
	"CrossOrigin": func() protection {
		p := http.NewCrossOriginProtection()
		_ = p.AddTrustedOrigin("https://shop.example")
		return p.Handler
	},
	"compression": always(func(h http.Handler) http.Handler {
		wrap, _ := gzhttp.NewWrapper(gzhttp.MinSize(100))
		return wrap(h)
	}),
	"CORS":    always(cors.AllowAll().Handler),
	"tracing": always(otelhttp.NewMiddleware("payments")),
	"sessions": func() protection {
		sessions := &scs.SessionManager{
			Store: memstore.NewWithCleanupInterval(0), Codec: scs.GobCodec{}, Lifetime: time.Hour, Cookie: scs.SessionCookie{Name: "session"},
		}
		return func(h http.Handler) http.Handler {
			return sessions.LoadAndSave(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				change := func() { sessions.Put(r.Context(), "cart", "empty") }
				h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), sessionKey{}, change)))
			}))
		}
	},
	"kept header": always(func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			header := w.Header()
			change := func() { header.Add("Set-Cookie", "session=1") }
			h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), sessionKey{}, change)))
		})
	}),
}

func writeJSON(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(receipt)
}

var standardHandlers = map[string]http.HandlerFunc{
	"JSON":         func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusCreated) },
	"no status":    func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, receipt["id"]) },
	"no content":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) },
	"silence":      func(http.ResponseWriter, *http.Request) {},
	"redirect":     func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/payments/7", http.StatusSeeOther) },
	"request body": func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) },
	"context":      func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, contextState(r.Context())) },
	"refusal":      func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "declined", http.StatusPaymentRequired) },
	"not found":    http.NotFound,
	"server error": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "down", http.StatusBadGateway) },
	"panic":        func(http.ResponseWriter, *http.Request) { panic("bug") },
	"panic after writing": func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusCreated)
		panic("bug")
	},
	"session": func(w http.ResponseWriter, r *http.Request) {
		if change, ok := r.Context().Value(sessionKey{}).(func()); ok {
			change()
		}
		writeJSON(w, http.StatusOK)
	},
	"headers": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("Vary", "Accept-Language")
		w.Header().Set("Location", "/payments/7")
		w.Header().Set("X-Payment", "7")
		http.SetCookie(w, &http.Cookie{Name: "cart", Value: "empty"})
		writeJSON(w, http.StatusCreated)
		w.Header().Set("X-Too-Late", "true")
	},
	"trailer": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "X-Checksum")
		writeJSON(w, http.StatusOK)
		w.Header().Set("X-Checksum", "7")
	},
	"stream": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		for range 2 {
			_, _ = io.WriteString(w, receipt["id"])
			_ = http.NewResponseController(w).Flush()
		}
	},
}

// watch is the outermost middleware for net/http. It recovers, and reads what tracing and logging
// read.
func watch(seen *observation) protection {
	return func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			logged := middleware.NewWrapResponseWriter(w, r.ProtoMajor)
			defer func() {
				if recover() != nil {
					logged.WriteHeader(http.StatusInternalServerError)
				}
				seen.state = fmt.Sprintf("status %d, pattern %q", logged.Status(), r.Pattern)
			}()
			h.ServeHTTP(logged, r)
		})
	}
}

func counted(seen *observation, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen.runs++
		h.ServeHTTP(w, r)
	})
}

var muxKit = kit[protection, http.HandlerFunc]{
	middlewares: standardMiddlewares,
	handlers:    standardHandlers,
	adapter:     func(p protection) protection { return p },
	build: func(seen *observation, chain []protection, handlers map[string]http.HandlerFunc) application {
		mux := http.NewServeMux()
		for name, h := range handlers {
			mux.Handle("POST "+pathOf(name), counted(seen, h))
		}
		var h http.Handler = mux
		for _, wrap := range slices.Backward(chain) {
			h = wrap(h)
		}
		return application{handler: watch(seen)(h)}
	},
}

func chiMiddlewares() map[string]func() protection {
	silent := &middleware.DefaultLogFormatter{Logger: log.New(io.Discard, "", 0)}
	all := map[string]func() protection{
		"AllowContentEncoding": always(middleware.AllowContentEncoding("gzip")),
		"AllowContentType":     always(middleware.AllowContentType("application/json")),
		"BasicAuth":            always(middleware.BasicAuth("shop", map[string]string{"ann": "secret"})),
		"CleanPath":            always(middleware.CleanPath),
		"ClientIP":             always(middleware.ClientIPFromRemoteAddr),
		"Compress":             func() protection { return middleware.Compress(1) },
		"ContentCharset":       always(middleware.ContentCharset("", "utf-8")),
		"Deprecation":          always(middleware.Deprecation(time.Unix(1, 0), "https://shop.example/old")),
		"GetHead":              always(middleware.GetHead),
		"Heartbeat":            always(middleware.Heartbeat("/ping")),
		"Logger":               always(middleware.RequestLogger(silent)),
		"NoCache":              always(middleware.NoCache),
		"PathRewrite":          always(middleware.PathRewrite("/old", "/new")),
		"Recoverer": always(func(h http.Handler) http.Handler {
			return middleware.RequestLogger(silentFormatter{})(middleware.Recoverer(h))
		}),
		"RedirectSlashes": always(middleware.RedirectSlashes),
		"RequestID":       always(middleware.RequestID),
		"RequestSize":     always(middleware.RequestSize(1000)),
		"SetHeader":       always(middleware.SetHeader("Content-Type", "application/json")),
		"StripSlashes":    always(middleware.StripSlashes),
		"Sunset":          always(middleware.Sunset(time.Unix(1, 0), "https://shop.example/old")),
		"Throttle":        func() protection { return middleware.Throttle(10) },
		"Timeout":         always(middleware.Timeout(time.Hour)),
		"URLFormat":       always(middleware.URLFormat),
		"WithValue":       always(middleware.WithValue(userKey{}, "ann")),
	}
	maps.Copy(all, standardMiddlewares)
	return all
}

// silentFormatter keeps chi from printing the stack of a panic.
type silentFormatter struct{}

func (f silentFormatter) NewLogEntry(*http.Request) middleware.LogEntry { return f }
func (silentFormatter) Write(int, int, http.Header, time.Duration, any) {}
func (silentFormatter) Panic(any, []byte)                               {}

var chiKit = kit[protection, http.HandlerFunc]{
	middlewares: chiMiddlewares(),
	handlers:    standardHandlers,
	adapter:     func(p protection) protection { return p },
	build: func(seen *observation, chain []protection, handlers map[string]http.HandlerFunc) application {
		mux := chi.NewRouter()
		mux.Use(watch(seen))
		mux.Use(chain...)
		for name, h := range handlers {
			mux.Method(http.MethodPost, pathOf(name), counted(seen, h))
		}
		return application{handler: mux}
	},
}
