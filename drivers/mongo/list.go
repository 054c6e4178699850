package idemmongo

import (
	"bytes"
	"context"
	"encoding/base64"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
)

// Inspect implements [driver.Inspector].
func (s *Store) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	return withQueryRunner(ctx, s, "inspect", func(ctx context.Context, q queryRunner) (driver.InspectResult, error) {
		e, err := q.readSnapshot(ctx, q.records, p.Key)
		if err != nil {
			return driver.InspectResult{}, err
		}
		return e.Inspect(&p, e.clock), nil
	})
}

// List implements [driver.Lister]. Each page is a range of the _id index, so it reads at most Limit
// records. Because records in other states are then filtered out, a page can be empty even though
// more follow.
//
// For an unreadable record, List returns only the key.
func (s *Store) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	if err := checkLimit(p.Limit); err != nil {
		return driver.ListResult{}, err
	}
	ids, err := pageIDFilter(p)
	if err != nil {
		return driver.ListResult{}, err
	}

	return withQueryRunner(ctx, s, "list", func(ctx context.Context, q queryRunner) (res driver.ListResult, err error) {
		page := options.Find().SetProjection(q.clockProjection()).SetSort(doc(fieldID, 1)).SetLimit(int64(p.Limit))
		read := 0
		for rawSnapshot, err := range q.find(ctx, doc(fieldID, ids), page) {
			if err != nil {
				return res, err
			}
			read++
			if read == p.Limit {
				res.Next = base64.RawURLEncoding.EncodeToString(rawSnapshot.Lookup(snapshotFieldRecord, fieldID).Value)
			}
			if shown, wanted := toListedRecord(rawSnapshot, p); wanted {
				res.Records = append(res.Records, shown)
			}
		}
		return res, nil
	})
}

// pageIDFilter returns the condition for the _id of the records that follow p.After in p.Scope.
func pageIDFilter(p driver.ListParams) (bson.D, error) {
	from := recordIDOf(driver.Key{Scope: p.Scope})
	if p.After != "" {
		document, err := base64.RawURLEncoding.DecodeString(p.After)
		if err != nil || bson.Raw(document).Validate() != nil || bson.Unmarshal(document, &from) != nil {
			return nil, errs.Wrapf(driver.ErrInvalid, "invalid After; must be empty or a previous page's Next")
		}
	}

	ids := doc("$gt", from)
	if p.Scope != "" {
		ids = append(ids, field("$lt", bson.D{field("scope", []byte(p.Scope)), field("id", bson.MaxKey{})}))
	}
	return ids, nil
}

func toListedRecord(rawSnapshot bson.Raw, p driver.ListParams) (driver.Record, bool) {
	e, err := decodeSnapshot(rawSnapshot)
	if err != nil {
		var id recordID
		named := rawSnapshot.Lookup(snapshotFieldRecord, fieldID).Unmarshal(&id) == nil
		return driver.Record{Key: id.key()}, named && p.State == 0
	}

	shown, found := e.Show(e.id.key(), e.clock)
	if p.MaxOutcome > 0 && len(shown.Outcome) > p.MaxOutcome {
		shown.Outcome = bytes.Clone(shown.Outcome[:p.MaxOutcome])
	}
	return shown, found && (p.State == 0 || p.State == shown.State)
}
