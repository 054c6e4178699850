package idemmove

import (
	"context"

	"github.com/idem-go/idem/internal/driverkit/moving"
)

// sealOffset is added to the format of the old store's unfinished calls. No release will ever know such a
// format, so all of them leave those calls alone, even if they ignore signs or haven't read this one. It's
// stored, so it must never change.
const sealOffset = 30_000

func isSealed(format int) bool { return format > sealOffset }

func unsealed(format int) int {
	if isSealed(format) {
		return format - sealOffset
	}
	return format
}

func seal(ctx context.Context, w *writer, it *item) error {
	if !it.summary.isOpen || it.summary.isStep || isSealed(it.stored.Format) {
		return nil
	}
	it.stored.Format += sealOffset
	return w.add(ctx, it.id, &it.stored, false)
}

// reopen undoes an unfinished move in the store that it began from.
func (m *move) reopen(ctx context.Context, s *side) error {
	if s.sign.Place == moving.Here {
		return nil
	}
	w := m.newWriter(s)
	if err := w.close(ctx, m.read(ctx, reading{side: s, since: s.now(), stage: "Reopening", withSealed: true}, func(it *item) error {
		if !isSealed(it.stored.Format) {
			return nil
		}
		it.stored.Format = unsealed(it.stored.Format)
		return w.add(ctx, it.id, &it.stored, false)
	})); err != nil {
		return err
	}
	return m.setPlace(ctx, s, moving.Here)
}
