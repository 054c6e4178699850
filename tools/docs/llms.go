package main

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/printer"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	llmsFile = "llms.txt"
	module   = "github.com/idem-go/idem"
	guides   = "https://github.com/idem-go/idem/blob/main/"

	// llmsIntro is the beginning of llms.txt.
	llmsIntro = `# idem

> idem is a Go library that makes operations safe to retry. The first call with a key runs a function and stores its
> result. Later calls with that key receive the stored result. An operation's guarantee determines what happens if
> the process crashes partway through: AtLeastOnce, AtMostOnce, or ExactlyOnce.

To choose a guarantee, use the first rule that applies:

1. If the function or handler already begins and commits its own SQL transaction, keep that transaction. Use AtLeastOnce with
   idem.WithOwnTransaction, and call the store's Enlist method. Don't convert it to ExactlyOnce, which moves the commit and can
   silently break its locks and rollbacks.
2. If new code writes only to the store's database, or clients must always receive the response, use ExactlyOnce, and make every
   write through idemsql.Tx or idemsql.InTx. idem then runs the transaction.
3. If the function can safely run twice because its provider deduplicates by key, use AtLeastOnce.
4. If a missed payment is better than a duplicate, use AtMostOnce. After a crash, calls return ErrOutcomeUnknown until someone
   records the outcome.

For a single endpoint whose response can be rebuilt from the row that it inserts, a unique column for the key is better than idem.

To protect a handler that has its own transaction, add these lines, and handle each error:

	store, err := idemsql.Open(ctx, db) // the pool that the handler uses; idempgx.Open for a pgx pool
	payments, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithOwnTransaction())
	protect, err := idemhttp.New(payments, idemhttp.WithPrincipal(customerOf))
	mux.Handle("POST /payments", authenticate(protect(http.HandlerFunc(pay))))

	// In the handler, right after BeginTx and "defer tx.Rollback()", with a context derived from the request's:
	ctx, err = store.Enlist(ctx, tx)

Rules for Enlist:

- Keep the handler's Begin, Commit, Rollback, locks, and retry loop as they are, and end the transaction before the handler returns.
- Enlist only the transaction that makes the change, never every transaction of a shared helper, and never a savepoint.
  With GORM, pass tx.Statement.ConnPool.(gorm.Tx), and with bun, pass tx.Tx.
- Enlist protects nothing unless its context derives from the one that idem passed in. Middleware that begins the transaction must
  run inside idem's, and authentication and panic recovery outside it.
- Never ignore the error from Commit. If Enlist or Commit fails, respond with a 5xx, or outside HTTP, return a transient
  error, because the transaction may have committed. If the status is already written, call panic(http.ErrAbortHandler).
- idem sees only the status. Respond to a decline with a 4xx, which is stored and replayed, and to an unexpected error with a 5xx,
  even if your framework defaults to 400. Any status below 400 is stored as a success, unless you call idemhttp.ReportError first.
- Code before the commit can run more than once, so send a key to any service that it calls.
- Once the transaction commits, the handler never runs again for that key, so a crash or an error skips the code after the commit.
  To be sure that an email or event is sent, enqueue it with idem.Later before the commit, using the context that Enlist returned.
  Don't pass that context to idem after the commit. Create the job on a separate AtLeastOnce operation that uses the same store
  and doesn't have WithOwnTransaction, and run that operation's Resume.
- If the handler commits and then crashes or fails, retries receive 409 response_omitted, or idem.ErrResultOmitted in Go. The client
  must look up the result instead of sending a new key.
- If PostgreSQL has a synchronous standby, use pgx, because lib/pq can report a commit that a failover then loses.
- Set a timeout inside the handler, because it keeps running after its client disconnects.
- idem.Step, idem.StepOn, and idem.AfterCommit return ErrConfig under WithOwnTransaction.
- Write a test for each handler that enlists, with idemtest.Explore on a real database. Inside its build function, create the operation
  on p.Store() and the handler on p.DB(db), or on idempgxtest.Pool(p, pool) for pgx, but call Enlist on the store that you opened on db.
  Pass WithStore, which must clear idem_records and your tables and return that store, and WithCheck, which must check the balances.
  Pass IgnoreWrites only for a write that's harmless to repeat or lose, never to silence a failure.

Rules for every program that uses idem:

- Create each idem.Operation once, at startup, with idem.New, and call Operation.Verify. idem.NewOperation is deprecated.
- A key must stay the same across retries and differ for each new request, so never generate it inside the call. Behind the HTTP
  middleware, clients must send an Idempotency-Key header, unless you pass idemhttp.WithOptionalKey.
- Give each middleware and interceptor a principal, such as the logged-in customer, with WithPrincipal. Otherwise, one customer could
  receive another's response. Pass WithoutPrincipal only if all callers may share keys.
- Outside middleware, combine a key that a client chose with its customer, as in idem.JoinKey(customer, key). A single-use ID, such as
  an app store's purchase, must be the whole key, with the customer as its fingerprint, or every customer can redeem it.
  Keep it with idem.RetainForever, and under plain AtLeastOnce, begin the function with an empty step, or it can be redeemed again.
- Inside the function, use the context that it receives.
- Send payment providers Attempt.StepKey("charge"), not Attempt.Key, and use a different purpose for each request that one function makes.
  In a step, take the Attempt from the step's own context.
- Under ExactlyOnce, idem commits after the function returns. Publish events with idem.Later, and invalidate caches with idem.AfterCommit.
- To write to the database in an AtLeastOnce function that doesn't use WithOwnTransaction, such as a job or a saga, use idem.StepOn.
- If the program uses idem.Later or idem.Resumable, run Operation.Resume in a goroutine. It retries failed jobs, and finishes
  calls that their clients abandoned.
- Check errors with errors.Is. After idem.ErrInProgress, retry with the same key once Error.RetryAfter has passed.
- A new key, or a key that you Forget, repeats every step and write. Use neither to retry work that may have had an effect.
- Outside HTTP, return transient errors unchanged, so that a retry runs the function again. Don't turn them into results.
- An error is transient unless the program declares it permanent. Register final errors, such as a decline, with idem.Replayable or
  idem.ReplayableSentinel. Never register an SDK's general-purpose error type, or its outages become final too.
- ExactlyOnce stores no failures. To make a refusal final, return it as a result before you write anything, because a result commits.
- In a loop, name each step by its item's ID, never by its position.
- The names of operations, wrapped functions, steps, handlers, and listeners are stored, so don't change them.
- In a running service, changing a key, scope, principal, store, guarantee, or the key that you send a provider can let earlier
  requests run again, even if a rule above calls for it. Read docs/how-to/rename-a-key.md first.
- A key runs again once it expires, after 24 hours by default (never under AtMostOnce), so set WithRetention to outlast every retry.
- Call Operation.Drain before the program exits.
`
)

// referenced lists the directories of the packages that llms.txt covers.
var referenced = []string{
	".", "drivers/sql", "drivers/redis", "drivers/memory", "transports/idemhttp", "transports/idemqueue", "transports/idemevent",
	"drivers/pgx", "drivers/pgx/idempgxtest", "idemconfig", "idemtest",
}

// llms returns a reference of the API for coding assistants, in the form of https://llmstxt.org. It
// contains the signatures and first sentences of the packages' documentation, and the examples that run as
// tests.
func llms(docs map[string]*document) ([]byte, error) {
	var b bytes.Buffer
	b.WriteString(llmsIntro)
	for _, dir := range referenced {
		if err := writePackage(&b, dir); err != nil {
			return nil, err
		}
	}
	b.WriteString("\n## Guides\n\n")
	for _, path := range slices.Sorted(maps.Keys(docs)) {
		if strings.HasPrefix(filepath.ToSlash(path), "docs/") {
			fmt.Fprintf(&b, "- [%s](%s%s)\n", docs[path].title, guides, filepath.ToSlash(path))
		}
	}
	return b.Bytes(), nil
}

// writePackage writes the API and the examples of a package.
func writePackage(b *bytes.Buffer, dir string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		isTest := strings.HasSuffix(path, "_test.go")
		if isTest && !strings.HasPrefix(filepath.Base(path), "example") {
			continue
		}
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	p, err := doc.NewFromFiles(fset, files, filepath.ToSlash(filepath.Join(module, dir)))
	if err != nil {
		return err
	}
	w := &listing{Buffer: b, fset: fset, pkg: p}
	fmt.Fprintf(b, "\n%s\n\n```go\nimport %s %q\n", p.Synopsis(p.Doc), p.Name, p.ImportPath)
	w.values(p.Consts)
	w.values(p.Vars)
	w.funcs(p.Funcs)
	for _, t := range p.Types {
		w.declaration(t.Decl, t.Doc)
		w.values(t.Consts)
		w.values(t.Vars)
		w.funcs(t.Funcs)
		w.funcs(t.Methods)
	}
	b.WriteString("```\n")
	for _, e := range doc.Examples(files...) {
		code, err := w.body(e.Code)
		if err != nil {
			return err
		}
		fmt.Fprintf(b, "\nExample: %s\n\n```go\n%s\n```\n", strings.Join(strings.Fields(cmp.Or(e.Doc, e.Name)), " "), code)
	}
	return nil
}

// listing writes the declarations of a package, each with the first sentence of its documentation.
type listing struct {
	*bytes.Buffer

	fset *token.FileSet
	pkg  *doc.Package
}

func (w *listing) values(values []*doc.Value) {
	for _, v := range values {
		w.declaration(v.Decl, v.Doc)
	}
}

func (w *listing) funcs(funcs []*doc.Func) {
	for _, f := range funcs {
		if strings.HasPrefix(f.Doc, f.Name+" implements ") {
			continue // callers of the package do not need it
		}
		f.Decl.Body = nil
		w.declaration(f.Decl, f.Doc)
	}
}

func (w *listing) declaration(d ast.Decl, text string) {
	switch d := d.(type) {
	case *ast.GenDecl:
		d.Doc = nil
	case *ast.FuncDecl:
		d.Doc = nil
	}
	comment := ""
	if text = w.pkg.Synopsis(text); text != "" {
		comment = "// " + text + "\n"
	}
	config := printer.Config{Mode: printer.TabIndent | printer.UseSpaces, Tabwidth: 4}
	fmt.Fprint(w, "\n", comment)
	_ = config.Fprint(w, w.fset, d) // writing to a buffer cannot fail
	fmt.Fprintln(w)
}

// body returns the source of a block, without its braces. The code of an example can also be a whole file.
func (w *listing) body(block ast.Node) (string, error) {
	begin, end := w.fset.Position(block.Pos()), w.fset.Position(block.End())
	source, err := os.ReadFile(begin.Filename)
	if err != nil {
		return "", err
	}
	if _, whole := block.(*ast.File); whole {
		return strings.TrimSpace(string(source)), nil
	}
	lines := strings.Split(string(source[begin.Offset+1:end.Offset-1]), "\n")
	for i := range lines {
		lines[i] = strings.TrimPrefix(lines[i], "\t")
	}
	return strings.TrimSpace(strings.Join(lines, "\n")), nil
}
