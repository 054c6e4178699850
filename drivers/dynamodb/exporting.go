package idemdynamodb

import (
	"context"
	"fmt"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/diskmap"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/format/identity"
)

var _ driver.Mover = (*Store)(nil)

// Export implements [driver.Mover]. It scans the whole table, and scans it again for the step links if it
// finds a finished step.
func (s *Store) Export(ctx context.Context, p driver.ExportParams) error {
	x := &exporter{Store: s, space: moving.SpaceOf(p.KeySpace)}
	defer x.closeLinks()

	total := s.estimateItems(ctx, &p)
	var scanned, yielded int64
	for page, err := range s.scanPages(ctx, scanForRecords(&p)) {
		if err != nil {
			return err
		}
		n, err := x.exportItems(ctx, page.Items, p.Yield)
		if err != nil {
			return err
		}
		scanned += int64(page.ScannedCount)
		yielded += n
		if total > 0 && scanned > 0 {
			p.Expect(int(max(total, scanned) * yielded / scanned))
		}
	}
	return nil
}

// estimateItems returns the table's size as of a few hours ago, or 0 if it's unknown or no one asked.
func (s *Store) estimateItems(ctx context.Context, p *driver.ExportParams) int64 {
	if p.Expect == nil {
		return 0
	}
	out, err := s.client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &s.table})
	if err != nil || out.Table == nil {
		return 0
	}
	return aws.ToInt64(out.Table.ItemCount)
}

func scanForRecords(p *driver.ExportParams) dynamodb.ScanInput {
	in := dynamodb.ScanInput{
		FilterExpression:          aws.String(attrSortKey + " = :record"),
		ExpressionAttributeValues: attributes{":record": stringValue(recordSortKey)},
	}
	if !p.Since.IsZero() {
		*in.FilterExpression += " AND NOT (#state = :completed AND #end < :since)"
		in.ExpressionAttributeNames = map[string]string{"#state": "state", "#end": "end"}
		in.ExpressionAttributeValues[":completed"] = numberValue(driver.StateCompleted)
		in.ExpressionAttributeValues[":since"] = numberValue(p.Since.UnixMicro())
	}
	return in
}

// exporter holds the state of one export.
type exporter struct {
	*Store

	space moving.Space
	// links maps a step's recordID to its link's parent, generation, and name, joined as parts. It's nil until
	// a step needs it. Links cost far less to scan than to read one by one, and a step may not show where its link is.
	links *diskmap.Map
}

// exportItems returns how many of the items it yielded.
func (x *exporter) exportItems(ctx context.Context, items []attributes, yield func(driver.Entry) error) (n int64, _ error) {
	for _, a := range items {
		e, isEntry, err := x.entryIn(ctx, a)
		if isEntry && err == nil {
			n++
			err = yield(e)
		}
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// entryIn returns false for an item of another key space, or one that has only a transaction's hold.
func (x *exporter) entryIn(ctx context.Context, a attributes) (e driver.Entry, isEntry bool, _ error) {
	e.Key = keyIn(a)
	if e.Key.Scope != "" && !x.space.Has(e.Key.Scope) { // an item without a scope could be anyone's
		return e, false, nil
	}
	it, err := decodeItem(a)
	if err != nil {
		return e, false, fmt.Errorf("idemdynamodb: %s (item %q): %w", &e, primaryKeyIn(a).partition, err)
	}

	e = moving.ToEntry(it.key, &it.Record, epoch)
	if it.State == driver.StateCompleted && (it.Pinned || x.space.HasSteps(it.key.Scope)) {
		e.Step, err = x.findCall(ctx, it.key)
	}
	return e, it.State != record.Free, err
}

// keyIn returns an item's key, even if the rest of it is unreadable.
func keyIn(a attributes) driver.Key {
	r := attributeReader{attributes: a}
	return driver.Key{Scope: string(r.bytes("scope")), ID: string(r.bytes("key"))}
}

// findCall returns nil if the step has no link, or if nothing shows the key of the link's call anymore.
func (x *exporter) findCall(ctx context.Context, step driver.Key) (of *driver.StepOf, _ error) {
	if err := x.readLinks(ctx); err != nil {
		return nil, err
	}
	value, _, err := x.links.Get(string(recordIDOf(step)))
	parts, _ := identity.SplitParts(string(value))
	if err != nil || len(parts) != 3 {
		return of, err
	}

	parent := recordID(parts[0])
	call := moving.CallOfStep(step)
	if call == nil || recordIDOf(call.Key) != parent {
		stored, err := x.get(ctx, parent.primaryKey())
		if err != nil || len(stored) == 0 {
			return of, err
		}
		call = &driver.StepOf{Key: keyIn(stored)}
	}
	call.Generation, err = strconv.ParseInt(parts[1], 10, 64)
	call.Name = parts[2]
	return call, err
}

// readLinks fills x.links, unless it already did.
func (x *exporter) readLinks(ctx context.Context) error {
	if x.links != nil {
		return nil
	}
	x.links = diskmap.New()
	for a, err := range x.scanAll(ctx, dynamodb.ScanInput{
		FilterExpression:          aws.String("begins_with(" + attrSortKey + ", :prefix)"),
		ExpressionAttributeValues: attributes{":prefix": stringValue(stepLinkPrefix)},
	}) {
		if link, ok := decodeStepLink(a); ok {
			err = x.links.Put(string(link.step), []byte(identity.JoinParts(string(link.parent), strconv.FormatInt(link.generation, 10), link.name)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *exporter) closeLinks() {
	if x.links != nil {
		_ = x.links.Close()
	}
}
