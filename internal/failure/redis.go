package failure

import "strings"

// Redis classifies an error returned by a Redis or Valkey server.
func Redis(err error) Kind {
	kind, _ := findInChain(err, func(err error) (Kind, bool) {
		if !DeclaredIn(err, "github.com/redis/rueidis", "github.com/redis/go-redis", "github.com/valkey-io/valkey-go",
			"github.com/go-redis/redis", "github.com/gomodule/redigo") {
			return Other, false
		}
		return redisErrorKind(err.Error()), true
	})
	return kind
}

// redisPrefixKinds maps the first word of a server error to its kind
// (https://redis.io/docs/latest/develop/reference/protocol-spec/#simple-errors; server.c,
// createSharedObjects).
var redisPrefixKinds = map[string]Kind{
	"READONLY": Refused, "LOADING": Refused, "MASTERDOWN": Refused, "CLUSTERDOWN": Refused,
	"TRYAGAIN": Refused, "MOVED": Refused, "ASK": Refused, "BUSY": Refused, "FAILOVER": Refused,
	"UNBLOCKED": Unavailable, "IOERR": Unavailable, "NOMASTERLINK": Unavailable, "REDIRECT": Unavailable,
	"OOM": Full, "MISCONF": Full, "NOREPLICAS": Full, "NOGOODSLAVE": Full,
	"NOAUTH": Denied, "NOPERM": Denied, "WRONGPASS": Denied, "DENIED": Denied,
	"WRONGTYPE": Wrong, "CROSSSLOT": Wrong, "EXECABORT": Wrong, "NOPROTO": Wrong,
	"NOSCRIPT": Wrong, "BUSYGROUP": Other, "BUSYKEY": Other,
}

// redisMessageKinds classifies errors that have the generic ERR prefix by a substring of their
// message.
var redisMessageKinds = []struct {
	text string
	kind Kind
}{
	{"invalid bulk length", TooLarge},
	{"string exceeds maximum allowed size", TooLarge},
	{"max number of clients reached", Refused},
	{"Script killed by user", Refused}, // the server kills a script only before its first write
	{"unknown command", Wrong},
	{"unknown subcommand", Wrong},
	{"wrong number of arguments", Wrong},
	{"syntax error", Wrong},
}

func redisErrorKind(text string) Kind {
	code, _, _ := strings.Cut(text, " ")
	if k, ok := redisPrefixKinds[code]; ok {
		return k
	}
	for _, m := range redisMessageKinds {
		if strings.Contains(text, m.text) {
			return m.kind
		}
	}
	// Before Redis 7, an error in a script looks like "… @user_script: 1: -OOM command not allowed
	// …".
	for word := range strings.FieldsSeq(text) {
		if k, ok := redisPrefixKinds[strings.TrimPrefix(word, "-")]; ok {
			return k
		}
	}
	return Other
}
