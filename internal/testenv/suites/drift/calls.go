package drift

import (
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

const (
	short = time.Millisecond
	long  = 10 * time.Hour

	format = 1
)

// duration returns a short or a long duration.
func (p *program) duration() time.Duration {
	d := oneOf(p, short, long, 2*long)
	p.mustWait = p.mustWait || d == short
	return d
}

// unknownRetention returns the retention of an unknown outcome. Like the engine, it keeps one with
// an input for ever.
func (p *program) unknownRetention(input []byte) time.Duration {
	if len(input) > 0 || p.record.Input() != nil {
		return driver.RetainForever
	}
	return p.duration()
}

// token returns the token of a claim, mostly of the one that the record has.
func (p *program) token() driver.Token {
	postponed := p.record.ResumeAt > p.record.End // package driver does not say whether a late owner ends that
	if postponed || len(p.tokens) == 0 {
		return driver.Token{0xfe, byte(len(p.tokens))}
	}
	if p.record.Token != (driver.Token{}) && p.random.IntN(5) > 0 {
		return p.record.Token
	}
	return oneOf(p, p.tokens...)
}

// fences returns the fence of the record in the store, and that by the rules. Sometimes both are
// wrong.
func (p *program) fences() (store, rules int64) {
	if p.random.IntN(8) == 0 {
		return 1, 1
	}
	return p.fence, p.record.Fence
}

func (p *program) claim() {
	c := driver.ClaimParams{
		Key:         p.key,
		Token:       driver.Token{byte(len(p.tokens) + 1)},
		Fingerprint: []byte(oneOf(p, "v001a", "v001a", "v001a", "v001b", "\xf6001c", "")),
		Owner:       oneOf(p, "one", "other"),
		Lease:       p.duration(),
		OnLapse:     driver.TakeOver,
		Guarantee:   driver.AtLeastOnce,
		Retention:   p.duration(),
		Tombstone:   p.tombstone,
		Input:       []byte(oneOf(p, "", "", "first", "first", "second")),
		KeepSteps:   p.tombstone == 0 && oneOf(p, true, true, false),
		Format:      format,
	}
	c.KeepFingerprint = oneOf(p, true, false)
	c.OnlyNew = oneOf(p, true, false, false, false, false)
	c.SameInput = len(c.Input) > 0 && oneOf(p, true, false)
	if oneOf(p, true, false) {
		c.OnLapse = driver.Uncertain
		c.Guarantee = driver.AtMostOnce
		c.Retention = p.unknownRetention(c.Input)
	}
	if p.random.IntN(5) == 0 && !p.mayAnswerEitherWay() {
		c.Token = p.token()
	}
	p.tokens = append(p.tokens, c.Token)
	byRules := c
	if oneOf(p, true, false) {
		c.Over, byRules.Over = p.fences()
	}
	p.log = append(p.log, fmt.Sprintf("Claim %+v", c))

	got, gotErr := p.store.Claim(p.t.Context(), c)
	want, wantErr := record.Claim(p.record, &byRules, p.clock)
	got.Owner = p.known(got.Owner)
	p.compare("Claim", describeClaim(got), gotErr, describeClaim(keep(p, want)), wantErr)
}

// known returns the owner, or "" if a driver need not know it any more: the key was released, and
// then resolved.
func (p *program) known(owner string) string {
	if p.record.State != driver.StateReleased && p.record.Owner == "" {
		return ""
	}
	return owner
}

// mayAnswerEitherWay reports whether a repeated claim would find its own expired outcome; see
// [driver.Driver.Claim].
func (p *program) mayAnswerEitherWay() bool {
	state, _ := p.record.StateAt(p.clock)
	return p.record.State == driver.StateCompleted && state != driver.StateCompleted
}

func (p *program) complete() {
	c := driver.CompleteParams{Key: p.key, Token: p.token(), Retention: p.duration(), Tombstone: p.tombstone, Format: format}
	if oneOf(p, true, false, false) {
		c.To = driver.StateCompleted
		c.Outcome = []byte("outcome")
	} else {
		c.To = driver.StateUncertain
		c.Retention = p.unknownRetention(nil)
		c.Unfinished = oneOf(p, true, false)
		c.NotBegun = oneOf(p, true, false, false)
	}
	p.log = append(p.log, fmt.Sprintf("Complete %+v", c))

	got, gotErr := p.store.Complete(p.t.Context(), c)
	want, wantErr := record.Complete(p.record, &c, p.clock)
	p.compare("Complete", describeCompletion(got), gotErr, describeCompletion(keep(p, want)), wantErr)
}

func (p *program) release() {
	c := driver.ReleaseParams{
		Key: p.key, Token: p.token(), Keep: oneOf(p, long, 2*long), Unfinished: oneOf(p, true, false), NotBegun: oneOf(p, true, false),
		KeepOwner: oneOf(p, true, false),
	}
	p.log = append(p.log, fmt.Sprintf("Release %+v", c))

	_, gotErr := p.store.Release(p.t.Context(), c)
	want, wantErr := record.Release(p.record, &c, p.clock)
	keep(p, want)
	p.compare("Release", "", gotErr, "", wantErr)
}

func (p *program) renew() {
	c := driver.RenewParams{Key: p.key, Token: p.token(), Lease: p.duration()}
	p.log = append(p.log, fmt.Sprintf("Renew %+v", c))

	got, gotErr := p.store.Renew(p.t.Context(), c)
	want, wantErr := record.Renew(p.record, &c, p.clock)
	p.compare("Renew", roughly(got.LeaseLeft).String(), gotErr, roughly(keep(p, want).LeaseLeft).String(), wantErr)
}

func (p *program) resolve() {
	c := driver.ResolveParams{Key: p.key, Retention: p.duration(), Tombstone: p.tombstone, Format: format}
	c.Action = oneOf(p, driver.ResolveCompleted, driver.ResolveNotRun, driver.ResolveNotRun, driver.ResolveForget, driver.ResolveRetain,
		driver.ResolveGiveUp, driver.ResolveDiscard, driver.ResolveErase)
	switch c.Action {
	case driver.ResolveCompleted:
		c.Outcome = []byte("resolved")
		c.From = oneOf(p, 0, 0, driver.StateCompleted, driver.StateClaimed, driver.StateReleased)
	case driver.ResolveNotRun:
		c.Retention = long
		c.From = oneOf(p, 0, 0, driver.StateCompleted)
	case driver.ResolveGiveUp:
		c.From = oneOf(p, driver.StateUncertain, driver.StateClaimed, driver.StateReleased)
	default:
	}
	byRules := c
	c.Fence, byRules.Fence = p.fences()
	p.log = append(p.log, fmt.Sprintf("Resolve %+v", c))

	got, gotErr := p.store.Resolve(p.t.Context(), c)
	want, _, wantErr := record.Resolve(p.record, &byRules, p.clock)
	p.compare("Resolve", describeResolution(got), gotErr, describeResolution(keep(p, want)), wantErr)
}

func (p *program) postpone() {
	c := driver.PostponeParams{Key: p.key, For: p.duration(), Format: format}
	byRules := c
	c.Fence, byRules.Fence = p.fences()
	p.log = append(p.log, fmt.Sprintf("Postpone %+v", c))

	got, err := p.store.Postpone(p.t.Context(), c)
	want := keep(p, record.Postpone(p.record, &byRules, p.clock))
	p.compare("Postpone", fmt.Sprint(got), err, fmt.Sprint(want), nil)
}

func (p *program) inspect() {
	got, err := p.store.Inspect(p.t.Context(), driver.InspectParams{Key: p.key})
	want, _ := p.record.Show(p.key, p.clock)
	got.Record.Owner = p.known(got.Record.Owner)
	p.compare("Inspect", describeRecord(got.Record), err, describeRecord(want), nil)
	if got.Found {
		p.fence = got.Record.Fence
	}
}

func (p *program) unfinished() {
	got, err := p.store.Unfinished(p.t.Context(), driver.UnfinishedParams{Scope: p.key.Scope, Limit: 2})
	var want []driver.UnfinishedKey
	if p.record.Due(p.clock) {
		want = append(want, p.record.ShowUnfinished(p.key, p.clock))
	}
	p.compare("Unfinished", describeUnfinished(got.Keys), err, describeUnfinished(want), nil)
}
