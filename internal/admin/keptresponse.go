package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// AddResponses sets each record's Response, which takes a read for every unknown outcome under AtMostOnce.
// It leaves the field empty if that read fails, because the records are useful without it.
func (s *Store) AddResponses(ctx context.Context, records []Record) {
	const readsAtOnce = 8
	slots := make(chan struct{}, readsAtOnce)
	var reads sync.WaitGroup
	for i := range records {
		if r := &records[i]; r.mayHaveKeptResponse() {
			slots <- struct{}{}
			reads.Go(func() {
				r.Response = s.keptResponse(ctx, r)
				<-slots
			})
		}
	}
	reads.Wait()
}

func (r Record) mayHaveKeptResponse() bool {
	return r.Status == Unknown && r.Guarantee == driver.AtMostOnce
}

// keptResponse describes what call.KeepInconclusive saved for the record's last run, or returns "".
func (s *Store) keptResponse(ctx context.Context, r *Record) string {
	kept, err := engine.ReadLastFailure(ctx, s.driver, &driver.Record{Key: r.Stored})
	if err != nil || kept.Fence != r.Fence {
		return ""
	}
	o, err := parseOutcome(kept.Input)
	if err == nil {
		o.Name, _, err = outcome.CutValues(&o)
	}
	switch {
	case err != nil || o.Transforms != nil:
	case o.Name == httpResponseTypeName && httpStatusOf(&o) != 0:
		return fmt.Sprint("HTTP ", httpStatusOf(&o))
	case o.Name == rpcResponseTypeName:
		return rpcCodeOf(&o)
	}
	return ""
}

// inconclusiveCodes names the RPC codes that leave an outcome unknown.
var inconclusiveCodes = map[byte]string{1: "CANCELLED", 2: "UNKNOWN", 4: "DEADLINE_EXCEEDED", 13: "INTERNAL", 14: "UNAVAILABLE", 15: "DATA_LOSS"}

// rpcCodeOf reads an encoded google.rpc.Status without protobuf, which works because its code comes first.
func rpcCodeOf(o *envelope.Outcome) string {
	var stored struct {
		Status []byte `json:"Status"` //nolint:tagliatelle // the name is stored
	}
	if !decodeMsgpackField(o, "Status", &stored.Status) {
		_ = json.Unmarshal(o.Payload, &stored) // with another codec, the status stays empty
	}
	const codeTag = 1 << 3
	if len(stored.Status) < 2 || stored.Status[0] != codeTag {
		return ""
	}
	return inconclusiveCodes[stored.Status[1]]
}
