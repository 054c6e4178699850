package idemredis_test

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// finishedPayment returns a call and its step.
func finishedPayment(id string) []driver.Entry {
	now := time.Now()
	call := driver.Entry{
		Key: key(identity.Shorten(id)), State: driver.StateCompleted, Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver,
		Token: stores.NewToken(), Fence: now.UnixMicro(), Generation: now.UnixMicro(), Attempt: 1, Format: 1, Owner: "process 7 on web-1",
		Fingerprint: make([]byte, 36), Payload: bytes.Repeat([]byte("x"), 200), ClaimedAt: now, End: now, Retention: time.Hour,
	}
	step := call
	step.Key = steprecord.Key(call.Key, call.Generation, identity.JoinParts("charge"))
	step.Step = &driver.StepOf{Key: call.Key, Generation: call.Generation, Name: "charge"}
	return []driver.Entry{call, step}
}

func pendingPayment(id string) []driver.Entry {
	entries := finishedPayment(id)
	call := &entries[0]
	call.State, call.Retention, call.ResumeAt, call.HasSteps = driver.StateReleased, driver.RetainForever, call.End, true
	return entries
}

func (b *testStore) put(entries ...driver.Entry) {
	b.t.Helper()
	testenv.Must(b.t, b.Import(b.t.Context(), driver.ImportParams{Entries: entries}))
}

// export calls each of the functions when it receives the first entry.
func (b *testStore) export(midway ...func()) (map[driver.Key]driver.Entry, error) {
	entries := map[driver.Key]driver.Entry{}
	return entries, b.Export(b.t.Context(), driver.ExportParams{KeySpace: "payments", Yield: func(e driver.Entry) error {
		for _, f := range midway {
			f()
		}
		midway = nil
		entries[e.Key] = e
		return nil
	}})
}

func (b *testStore) wantExported(want ...driver.Entry) {
	b.t.Helper()
	entries, err := b.export()
	testenv.Must(b.t, err)
	for _, e := range want {
		got := entries[e.Key]
		if got.Token != e.Token || !bytes.Equal(got.Payload, e.Payload) || (got.Step == nil) != (e.Step == nil) || got.BegunStepsKept != e.BegunStepsKept {
			b.t.Errorf("%s was exported with %d bytes and the step %v, want %d and %v", &e, len(got.Payload), got.Step, len(e.Payload), e.Step)
		}
	}
}

func TestMoveNeedsOnlyTheDocumentedPermissions(t *testing.T) {
	t.Parallel()
	server := spawn(t)
	admin := server.dial()
	do(t, admin, strings.Fields("ACL SETUSER app on >secret ~test-* +@connection +evalsha +eval +time +get +set +setrange +persist "+
		"+hset +hgetall +pexpire +zadd +zrem +zscore +zrangebyscore +scan +info +config|get +wait")...)
	o := server.options()
	o.Username, o.Password = "app", "secret"
	b := setupOn(t, dial(t, o))

	entries := slices.Concat(finishedPayment("paid"), pendingPayment("pending"), pendingPayment(strings.Repeat("long", 100)))
	entries[0].Tombstone = time.Hour
	entries[2].BegunStepsKept = true
	begun := finishedPayment("begun")[1]
	begun.State, begun.Payload = driver.StateReleased, nil
	b.put(append(entries, begun)...)
	b.wantExported(entries...)

	do(t, admin, "ACL", "SETUSER", "app", "-info")
	if _, err := b.export(); err == nil || !strings.Contains(err.Error(), "stores.md#permissions") {
		t.Errorf("without INFO, Export returned %v, want a link to the permissions", err)
	}
}

func TestExportReadsLargeRecordsAFewAtATime(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: spawn(t).dial()}
	b := client.newStore(t)
	entries := make([]driver.Entry, 40)
	for i := range entries {
		entries[i] = finishedPayment(strconv.Itoa(i))[0]
		entries[i].Payload = make([]byte, 1<<19)
	}
	b.put(entries...)

	var batches []int
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		if command[0] == "MGET" {
			batches = append(batches, len(command)-1)
		}
		return nil
	}
	b.wantExported(entries...)
	if slices.Max(batches) > 16 {
		t.Errorf("Export read batches of %v records, want at most 16 in each", batches)
	}
}

func TestExportSkipsARecordThatExpiresAfterTheScan(t *testing.T) {
	t.Parallel()
	for _, usesRESP2 := range []bool{false, true} {
		o := standalone(t)
		o.AlwaysRESP2 = usesRESP2
		client := &scriptedClient{server: dial(t, o)}
		b := client.newStore(t)
		kept, expiring := pendingPayment("kept"), finishedPayment("expiring")[0]
		b.put(append(kept, expiring)...)
		client.intercept = func(command idemredis.Command) *idemredis.Reply {
			if command[0] == "MGET" && slices.Contains(command, b.physical(expiring.Key)) {
				do(t, b.client, "DEL", b.physical(expiring.Key))
			}
			return nil
		}
		b.wantExported(kept...)
	}
}

func TestExportSkipsAStepThatExpiresBeforeItsListIsRead(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b := client.newStore(t)
	entries := finishedPayment("paid")
	b.put(entries...)
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		if command[0] == "HGETALL" {
			do(t, b.client, "DEL", b.physical(entries[1].Key), command[1])
		}
		return nil
	}
	if got, err := b.export(); len(got) != 1 || err != nil {
		t.Errorf("Export returned %v and %v, want only the call", got, err)
	}
}

func TestExportConvertsTheFirstFormat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	e := finishedPayment("old")[0]
	e.Owner = ""
	b.put(e)
	current := b.read(e.Key)
	b.write(e.Key, slices.Concat(current[:9], []byte{0}, current[9:83], current[84:]))

	b.wantExported(e)
	err := b.Export(t.Context(), driver.ExportParams{KeySpace: "payments", Since: e.End.Add(time.Second), Yield: func(got driver.Entry) error {
		return errors.New("got " + got.String())
	}})
	if err != nil {
		t.Errorf("an export since the record's end returned %v, want it to be skipped", err)
	}
}

func TestExportFailsInsteadOfSkippingAnUnreadableRecord(t *testing.T) {
	t.Parallel()
	b := setup(t)
	e := finishedPayment("pay-1")[0]
	b.put(e)
	record := b.read(e.Key)
	withByte := func(at int, value byte) string {
		return string(slices.Concat(record[:at], []byte{value}, record[at+1:]))
	}

	for name, row := range map[string]struct {
		command []string
		want    error
	}{
		"a newer layout":       {[]string{"SET", withByte(4, 3)}, driver.ErrNewerFormat},
		"a newer, shorter one": {[]string{"SET", "idem\x03"}, driver.ErrNewerFormat},
		"an unknown state":     {[]string{"SET", withByte(5, 9)}, driver.ErrCorrupt},
		"an unknown guarantee": {[]string{"SET", withByte(7, 9)}, driver.ErrCorrupt},
		"a truncated record":   {[]string{"SET", string(record[:90])}, driver.ErrCorrupt},
		"no record":            {[]string{"SET", ""}, driver.ErrCorrupt},
		"a hash":               {[]string{"HSET", "field", "value"}, driver.ErrCorrupt},
	} {
		do(t, b.client, "DEL", b.physical(e.Key))
		do(t, b.client, slices.Insert(row.command, 1, b.physical(e.Key))...)
		if _, err := b.export(); !errors.Is(err, row.want) || !strings.Contains(err.Error(), "pay-1") {
			t.Errorf("%s: got %v, want %v with the key", name, err, row.want)
		}
	}
}

func TestImportRefusesWhatNoCallCouldRead(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, row := range map[string]struct {
		change func(*driver.Entry)
		want   error
	}{
		"a commit mark":      {func(e *driver.Entry) { e.CommitMark = true }, driver.ErrInvalid},
		"no generation":      {func(e *driver.Entry) { e.Generation = 0 }, driver.ErrInvalid},
		"a long fingerprint": {func(e *driver.Entry) { e.Fingerprint = make([]byte, 1<<16) }, driver.ErrTooLarge},
	} {
		e := finishedPayment(name)[0]
		row.change(&e)
		if err := b.Import(t.Context(), driver.ImportParams{Entries: []driver.Entry{e}}); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
	}
}

func TestExportFailsIfItsServerWasReplaced(t *testing.T) {
	t.Parallel()
	server, other := spawn(t, durable...), spawn(t, "--repl-diskless-sync-delay", "3600")
	admin := server.dial()
	b := setupOn(t, server.dial())
	b.put(finishedPayment("paid")...)
	demote := func() { do(t, admin, "REPLICAOF", "127.0.0.1", strconv.Itoa(other.port)) }
	promote := func() { do(t, admin, "REPLICAOF", "NO", "ONE") }

	if _, err := b.export(demote, promote); err == nil || !strings.Contains(err.Error(), "master was replaced") {
		t.Errorf("after a failover and back, Export returned %v, want it to notice", err)
	}
	if _, err := b.export(demote); err == nil || !strings.Contains(err.Error(), "is a replica") {
		t.Errorf("after a failover, Export returned %v, want it to notice", err)
	}
}

func TestImportWaitsForTheReplicas(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for a replica that doesn't exist")
	master := spawn(t, "--repl-diskless-sync-delay", "0")
	entries := pendingPayment("pay-1")

	impatient := setupOn(t, master.dial(), idemredis.WithWaitReplicas(1, time.Millisecond))
	if err := impatient.Import(t.Context(), driver.ImportParams{Entries: entries}); err == nil || !strings.Contains(err.Error(), "only 0 of 1 replicas") {
		t.Errorf("without a replica, Import returned %v, want it to fail", err)
	}

	replica := spawn(t, "--replicaof", "127.0.0.1 "+strconv.Itoa(master.port)).dial()
	b := setupOn(t, master.dial(), idemredis.WithWaitReplicas(1, patience))
	b.put(entries...)
	master.kill()
	do(t, replica, "REPLICAOF", "NO", "ONE")
	b.on(replica).wantExported(entries...)
}

// serverCPU returns the CPU time that the server has used, in seconds.
func (b *testStore) serverCPU() (seconds float64) {
	b.t.Helper()
	info, _ := do(b.t, b.client, "INFO", "cpu").ToString()
	for line := range strings.FieldsSeq(info) {
		if name, value, _ := strings.Cut(line, ":"); name == "used_cpu_sys" || name == "used_cpu_user" {
			n, _ := strconv.ParseFloat(value, 64)
			seconds += n
		}
	}
	return seconds
}

func BenchmarkMove(b *testing.B) {
	const payments, batchSize = 100_000, 1000
	var entries []driver.Entry
	for i := range payments {
		entries = append(entries, finishedPayment("order-"+strconv.Itoa(i))...)
	}
	store := setupOn(b, spawn(b).dial())
	importAll := func() {
		for batch := range slices.Chunk(entries, batchSize) {
			store.put(batch...)
		}
	}
	exportSince := func(since time.Time) func() {
		params := driver.ExportParams{KeySpace: "payments", Since: since, Yield: func(driver.Entry) error { return nil }}
		return func() { testenv.Must(b, store.Export(b.Context(), params)) }
	}

	importAll()
	for name, f := range map[string]func(){"import": importAll, "export": exportSince(time.Time{}), "export of nothing new": exportSince(time.Now())} {
		b.Run(name, func(b *testing.B) {
			before := store.serverCPU()
			for b.Loop() {
				f()
			}
			records := float64(b.N * len(entries))
			b.ReportMetric(records/b.Elapsed().Seconds(), "records/s")
			b.ReportMetric((store.serverCPU()-before)*1e6/records, "server-µs/record")
		})
	}
}
