package idemevent_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/transports/idemevent"
)

type orderPaid struct{ ID string }

func (o orderPaid) IdempotencyKey() string { return o.ID }

func ExampleDispatcher() {
	store, _ := idemmemory.New()
	events, _ := idem.New("events", store, idem.AtLeastOnce)
	d, _ := idemevent.NewDispatcher[orderPaid](events, idemevent.With[orderPaid](idem.WithInputFingerprint()))
	down := true
	_ = d.Listen("mail the receipt", func(context.Context, orderPaid) error { fmt.Println("mailing"); return nil })
	_ = d.Listen("tell the warehouse", func(context.Context, orderPaid) error {
		if down {
			return errors.New("the warehouse does not answer")
		}
		fmt.Println("telling")
		return nil
	})
	fmt.Println(d.Dispatch(context.Background(), orderPaid{"o-1"}))
	down = false
	fmt.Println(d.Dispatch(context.Background(), orderPaid{"o-1"}))
	// Output:
	// mailing
	// the warehouse does not answer
	// telling
	// <nil>
}
