package idemsql

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestOutcomeIsStoredInTheTableThatHoldsTheClaim(t *testing.T) {
	t.Parallel()
	type completion struct {
		claim    stagedReply
		replies  staging
		want     []error
		requests []string
	}
	unknown := stagedClaimIn(nil, nil)
	runStagedCases(t, map[string]completion{
		"the default table": {claim: stagedClaimIn("public", "{tenant,public}"), requests: []string{"public.complete", "no complete"}},
		"the default table, which lost the claim": {
			claim: stagedClaimIn("public", "{public}"), replies: staging{"public.complete": {{}}},
			want: []error{errIgnoredStatementFailure}, requests: []string{"no complete"},
		},
		"a tenant's table":                    {claim: stagedClaimIn("tenant", "{tenant}"), requests: []string{"complete", "no public.complete"}},
		"an unknown table that's the default": {claim: unknown, requests: []string{"public.complete", "no complete"}},
		"an unknown table that's a tenant's": {
			claim: unknown, replies: staging{"public.complete": {{}}}, requests: []string{"public.complete", "complete"},
		},
		"an unknown table, and a deadlock": {
			claim: unknown, replies: staging{"public.complete": {{err: errDeadlock}}},
			want: []error{driver.ErrConflict}, requests: []string{"no complete"},
		},
	}, func(t *testing.T, c completion) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, c.replies)
		s.stage(staging{"claim in tx": {c.claim}})
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)), c.want...)
		s.wantRequests(c.requests...)
	})
}

func TestJobGoesIntoTheTableThatTheClaimsSearchPathFinds(t *testing.T) {
	t.Parallel()
	type job struct {
		claim                      *tableOfClaim // nil if the application began the transaction
		claimedInOtherStore, hooks bool
		namedSchema, noDefault     bool
		findSchema                 stagedReply
		want                       []error
		request                    string
	}
	in := func(schema, path string) *tableOfClaim {
		return &tableOfClaim{schema: []byte(schema), searchPath: []byte(path)}
	}
	tenant := in("tenant", "{tenant}")
	runStagedCases(t, map[string]job{
		"the application's transaction":             {request: "public.schedule"},
		"the application's transaction, with hooks": {hooks: true, request: "schedule"},
		"an unknown table, with hooks":              {claim: new(tableOfClaim), hooks: true, request: "schedule"},
		"the pool's path, with hooks":               {claim: in("public", "{public}"), hooks: true, request: "public.schedule"},
		"a path that finds the default table":       {claim: in("public", "{tenant,public}"), request: "public.schedule"},
		"a tenant's path":                           {claim: tenant, request: "tenant.schedule"},
		"a tenant's path, without a default table":  {claim: tenant, noDefault: true, request: "tenant.schedule"},
		"a tenant's path, with a named schema":      {claim: tenant, namedSchema: true, request: "public.schedule"},
		"a schema that would need escaping":         {claim: in(`"it's"`, `{"it's"}`), request: "schedule"},
		"another store, on the pool's path": {
			claim: in("other", "{public}"), claimedInOtherStore: true, findSchema: stagedFailure, request: "public.schedule",
		},
		"another store, on a path that finds the table": {
			claim: in("other", "{other,tenant}"), claimedInOtherStore: true, findSchema: stagedRow(stagedValues("tenant")),
			request: "tenant.schedule",
		},
		"another store, on a path that doesn't": {claim: tenant, claimedInOtherStore: true, request: "public.schedule"},
		"another store, and a deadlock": {
			claim: tenant, claimedInOtherStore: true, findSchema: stagedReply{err: errDeadlock},
			want: []error{driver.ErrConflict}, request: "no public.schedule",
		},
	}, func(t *testing.T, c job) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, staging{"find schema": {c.findSchema}})
		if c.hooks {
			s.routeByTenant()
		}
		if c.namedSchema {
			s.db.table = s.db.qualifiedTable.Load()
		}
		if c.noDefault {
			s.db.qualifiedTable.Store(nil)
		}
		ctx := s.joined()
		if c.claim != nil {
			begunBy := &storeTx{db: &s.db, tableOfClaim: *c.claim}
			if c.claimedInOtherStore {
				begunBy.db = &database{table: &table{name: "other_records"}}
			}
			txFromContext(ctx, driver.TransactionKey{}).begunBy = begunBy
		}

		wantExactly(t, s.schedule(ctx), c.want...)
		s.wantRequests(c.request)

		// Enlist's commit mark has to go into the same table.
		wantExactly(t, testenv.ErrorOf(commitMarks{&s.db}.Add(ctx, stagedMark)), c.want...)
		s.wantRequests(strings.Replace(c.request, "schedule", "mark", 1))
	})
}

func TestJobOfANestedFunctionFollowsTheOutermostClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{"claim in tx": {stagedClaimIn("tenant", "{tenant}"), stagedClaimIn("public", "{public}")}})
		_, err := s.call(t.Context(), "outer", func(ctx context.Context) error { return testenv.ErrorOf(s.call(ctx, "nested", s.schedule)) })
		testenv.Must(t, err)
		s.wantRequests("tenant.schedule")
	})
}

func TestDefaultSchemaIsLearnedOnceAndOnlyIfItsNameIsSafe(t *testing.T) {
	t.Parallel()
	type lookup struct {
		reply stagedReply
		known bool
		want  []error
	}
	runStagedCases(t, map[string]lookup{
		"a plain name":               {reply: stagedRow(stagedValues("public", "{public}")), known: true},
		"a name like a parameter":    {reply: stagedRow(stagedValues(`"a:b"`, "{a:b}"))},
		"a table that doesn't exist": {},
		"a failure":                  {reply: stagedFailure, want: []error{errStagedRequest}},
	}, func(t *testing.T, c lookup) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, staging{"default schema": {c.reply, stagedFailure}})
		s.db.qualifiedTable.Store(nil)
		wantExactly(t, s.db.initQualifiedTable(t.Context()), c.want...)
		if known := s.db.qualifiedTable.Load() != nil; known != c.known {
			t.Errorf("the schema is known: %t, want %t", known, c.known)
		}
		if err := s.db.initQualifiedTable(t.Context()); (err == nil) != c.known {
			t.Errorf("got %v the second time, want another lookup only if the schema is still unknown", err)
		}
	})
}
