package idem

import (
	"cmp"
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/outcome"
)

// reportOnce sends a notice about something that idem cannot know, unless the operation has sent
// the same text before. The text names types and fields, but no data, so there are few such texts.
func (c *call) reportOnce(ctx context.Context, kind engine.NoticeKind, text string) {
	if _, reported := c.op.reported.LoadOrStore(text, true); !reported {
		cmp.Or(c.parent, c).Notify(ctx, engine.Notice{Kind: kind, Err: errors.New(text)})
	}
}

// reportUnclassified reports that err is stored although nobody has classified it.
func (c *call) reportUnclassified(ctx context.Context, err error) {
	name := cmp.Or(outcome.ErrorType(err), "*errors.errorString")
	c.reportOnce(ctx, engine.NoticeUnclassified, "idem does not know this error of type "+name+", and stores it as a permanent failure: "+
		"return idem.Transient(err) if a retry may succeed and idem.Permanent(err) if not, or use WithClassifier")
}

// reportDoubt reports that err is not stored, because an earlier run may have caused it.
func (c *call) reportDoubt(ctx context.Context, err error) {
	name := cmp.Or(outcome.ErrorType(err), "*errors.errorString")
	c.reportOnce(ctx, engine.NoticeUnclassified, "idem does not store this error of type "+name+
		", because an earlier run of the key may have had its effect: "+
		"if the error proves that the request has failed, return idem.Permanent(err), or name it with idem.Replayable")
}

// reportIgnored reports the parts of a request that its fingerprint does not cover.
func (c *call) reportIgnored(ctx context.Context, ignored []string) {
	for _, text := range ignored {
		c.reportOnce(ctx, engine.NoticeIgnoredField, text)
	}
}

// reportLoss reports a part of the value that stored, its stored form, does not keep.
func (c *call) reportLoss(key driver.Key, t *outcome.Type, value any, stored []byte) {
	if path := c.op.format.Loss(key, t, value, stored); path != "" {
		c.reportOnce(context.Background(), engine.NoticeIgnoredField, "the stored value does not keep "+path+", so a replay differs or fails: "+
			"export the field, give its type methods that encode and decode all of it, or give the field the tags `json:\"-\" msgpack:\"-\"`")
	}
}
