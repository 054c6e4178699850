package recipes_test

// This file follows protect-a-function.md on a voucher that customers spell in several ways.

import (
	"context"
	"errors"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A voucherShop has the voucher GIFT50, in a column with the server's default collation.
type voucherShop struct {
	t                     *testing.T
	db                    *sqlx.DB
	op                    *idem.Operation
	vouchers, redemptions string // table names
}

func onVoucherShops(t *testing.T, test func(t *testing.T, s *voucherShop)) {
	t.Helper()
	allstores.Each(t, []testenv.Name{testenv.MySQL, testenv.MariaDB}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store, db := allstores.SQL(t, name)
		s := &voucherShop{
			t: t, db: db, op: stores.Operation(t, "vouchers", store, idem.ExactlyOnce),
			vouchers: testenv.UniqueName(), redemptions: testenv.UniqueName(),
		}
		db.MustExec("CREATE TABLE " + s.vouchers + " (code varchar(20) PRIMARY KEY)")
		db.MustExec("CREATE TABLE " + s.redemptions + " (code varchar(20), customer varchar(20))")
		t.Cleanup(func() { db.MustExec("DROP TABLE " + s.vouchers + ", " + s.redemptions) })
		db.MustExec("INSERT INTO " + s.vouchers + " VALUES ('GIFT50')")
		test(t, s)
	})
}

func (s *voucherShop) storedSpelling(typed string) (stored string) {
	s.t.Helper()
	testenv.Must(s.t, s.db.Get(&stored, "SELECT code FROM "+s.vouchers+" WHERE code = ?", typed))
	return stored
}

// redeem credits the customer, and then calls last in the same transaction.
func (s *voucherShop) redeem(customer, voucher string, last func(context.Context) error) error {
	return idem.Do(s.t.Context(), voucher, func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		_, err := tx.ExecContext(ctx, "INSERT INTO "+s.redemptions+" SELECT code, ? FROM "+s.vouchers+" WHERE code = ?", customer, voucher)
		if err != nil {
			return err
		}
		return last(ctx)
	}, idem.On(s.op), idem.WithFingerprint(customer), idem.WithRetention(idem.RetainForever), idem.WithUniqueKeys())
}

func (s *voucherShop) credited() (customers string) {
	s.t.Helper()
	testenv.Must(s.t, s.db.Get(&customers, "SELECT group_concat(customer ORDER BY customer) FROM "+s.redemptions))
	return customers
}

func noCheck(context.Context) error { return nil }

func TestVoucherInItsStoredSpellingIsRedeemedOnce(t *testing.T) {
	t.Parallel()
	onVoucherShops(t, func(t *testing.T, s *voucherShop) {
		t.Helper()
		timeOut := func(context.Context) error { return errTimeout }
		expect(t, "Ann's interrupted call", s.redeem("ann", s.storedSpelling("gift50"), timeOut), errTimeout)
		for _, typed := range []string{"gift50", "Gift50", "GIFT50"} {
			testenv.Must(t, s.redeem("ann", s.storedSpelling(typed), noCheck))
			expect(t, "Bob is rejected with "+typed, errors.Is(s.redeem("bob", s.storedSpelling(typed), noCheck), idem.ErrMismatch), true)
		}
		expect(t, "credited", s.credited(), "ann")
	})
}

func TestVoucherAsTypedIsRedeemedOnceForEachSpelling(t *testing.T) {
	t.Parallel()
	onVoucherShops(t, func(t *testing.T, s *voucherShop) {
		t.Helper()
		testenv.Must(t, errors.Join(s.redeem("ann", "GIFT50", noCheck), s.redeem("bob", "gift50", noCheck)))
		expect(t, "credited", s.credited(), "ann,bob")
	})
}

func TestSwitchToTheStoredSpellingNeedsACheckForEarlierRedemptions(t *testing.T) {
	t.Parallel()
	errRedeemed := errors.New("the voucher was already redeemed")
	onVoucherShops(t, func(t *testing.T, s *voucherShop) {
		t.Helper()
		testenv.Must(t, s.redeem("ann", "gift50", noCheck))

		checkOwnRows := func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			var rows int
			if err := tx.GetContext(ctx, &rows, "SELECT count(*) FROM "+s.redemptions+" WHERE code = 'GIFT50'"); err != nil {
				return err
			}
			if rows > 1 {
				return errRedeemed
			}
			return nil
		}
		expect(t, "a call that checks", s.redeem("bob", s.storedSpelling("gift50"), checkOwnRows), errRedeemed)
		expect(t, "credited", s.credited(), "ann")

		testenv.Must(t, s.redeem("bob", s.storedSpelling("gift50"), noCheck))
		expect(t, "credited after a call that doesn't check", s.credited(), "ann,bob")
	})
}
