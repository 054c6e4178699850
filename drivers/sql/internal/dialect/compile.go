package idemsql

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// param is a parameter of a statement. Templates refer to it as :name.
type param int

// Durations are in µs, or nil if they never end.
const (
	pScope param = iota
	pID
	pToken
	pFingerprint
	pOwner
	pFormat
	pGuarantee
	pOnLapse
	pLease
	pRetention
	pTombstone
	pKeep // see purgeAt, also for pSign
	pSign
	pOutcome
	pTo        // the new state
	pTookOver  // 1 or 0
	pFresh     // 1: a new generation begins
	pUncounted // 1: the claim does not count as an attempt
	pRaise     // 1: the fence rises
	pEnded     // the new ended_at; nil: now

	// A change takes effect only if the record still has these values, and from < now <= until.
	pFence
	pState
	pBase
	pFrom
	pUntil

	pLock // see dialect.lockOf; nil: the key is not locked
	pIdle // how long the transaction may be idle, in ms as a text; nil: the limit is not changed
	pMark // see [sqlconn.Conn.NewMark]; nil: the transaction belongs to the caller
	pLimit
	pCut    // how many bytes of an outcome {head} returns
	pBefore // the ID at which a range ends
	pWrites // how many statements of a transaction are the store's own writes
	paramCount
)

var paramNames = [paramCount]string{
	pScope:       "scope",
	pID:          "id",
	pToken:       "token",
	pFingerprint: "fingerprint",
	pOwner:       "owner",
	pFormat:      "format",
	pGuarantee:   "guarantee",
	pOnLapse:     "on_lapse",
	pLease:       "lease",
	pRetention:   "retention",
	pTombstone:   "tombstone",
	pKeep:        "keep",
	pSign:        "sign",
	pOutcome:     "outcome",
	pTo:          "to",
	pTookOver:    "took_over",
	pFresh:       "fresh",
	pUncounted:   "uncounted",
	pRaise:       "raise",
	pEnded:       "ended",
	pFence:       "fence",
	pState:       "state",
	pBase:        "base",
	pFrom:        "from",
	pUntil:       "until",
	pLock:        "lock",
	pIdle:        "idle",
	pMark:        "mark",
	pLimit:       "limit",
	pCut:         "cut",
	pBefore:      "before",
	pWrites:      "writes",
}

// args are the values of the parameters.
type args [paramCount]any

// statement is a template that has been compiled for a dialect and a table.
type statement struct {
	sql   string
	order []param // what the placeholders stand for
}

func (s *statement) bind(a *args) []any {
	list := make([]any, len(s.order))
	for i, p := range s.order {
		list[i] = a[p]
	}
	return list
}

// statements returns all statements of the dialect.
func (d *dialect) statements(c *config) (all [statementCount]statement) {
	for id, template := range d.templates {
		all[id] = d.compile(cmp.Or(template, portable[id]), c)
	}
	return all
}

var placeholder = regexp.MustCompile(`:([a-z_]+)`)

// compile replaces the names in braces:
//
//	{table}    the table
//	{now}      the time
//	{started}  the time when the statement began
//	{record}   the columns that [record.columns] reads, with the time when the statement began.
//	           With {now}, a lease renewed during the statement could look expired
//	{numbers}  the first column of {record}
//	{head}     {record} with only the first :cut bytes of the outcome
//	{memory}   driver.FenceMemory in µs
//	{replay}   maxBatchedReplay
//
// It replaces each :name by the dialect's placeholder. If placeholders have numbers, a
// parameter that occurs twice is sent once.
func (d *dialect) compile(template string, c *config) statement {
	var st statement
	numbers := strings.Replace(d.numbers, "{time}", d.started, 1)
	record := numbers + ", token, fingerprint, owner, "
	text := strings.NewReplacer("{numbers}", numbers, "{record}", record+"outcome", "{head}", record+"substr(outcome, 1, :cut)").Replace(template)
	text = strings.NewReplacer("{table}", c.table, "{now}", d.now, "{started}", d.started,
		"{memory}", strconv.FormatInt(fenceMemory, 10), "{replay}", strconv.Itoa(maxBatchedReplay)).Replace(text)
	st.sql = placeholder.ReplaceAllStringFunc(text, func(name string) string {
		p := param(slices.Index(paramNames[:], name[1:]))
		if p < 0 {
			panic(fmt.Sprintf("idemsql: no parameter %s in %s", name, template))
		}
		if d.numbered == "" {
			st.order = append(st.order, p)
			return "?"
		}
		i := slices.Index(st.order, p)
		if i < 0 {
			i = len(st.order)
			st.order = append(st.order, p)
		}
		return d.numbered + strconv.Itoa(i+1)
	})
	return st
}
