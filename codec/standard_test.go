package codec_test

import (
	"bytes"
	"crypto/x509"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"log/slog"
	"math/big"
	"math/rand/v2"
	"net"
	"net/http"
	"net/mail"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

// A new version of Go can give a type a method such as MarshalText, which changes how it's stored.
// If this test fails, keep the bytes below, and have the codec go on writing them, as netaddress.go
// does.
func TestStoredBytesOfStandardTypesDoNotDependOnGo(t *testing.T) {
	t.Parallel()
	instant := time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC)
	for _, row := range []struct {
		value any
		want  string
	}{
		{&instant, "c70c010000000070dd552500000006"},
		{new(time.Minute), "cf0000000df8475800"},
		{new(time.March), "03"},
		{new(time.Friday), "05"},
		{big.NewInt(-1250), "c4052d31323530"},
		{big.NewRat(1, 3), "c403312f33"},
		{big.NewFloat(1.5), "c403312e35"},
		{new(net.ParseIP("192.0.2.1")), "c4093139322e302e322e31"},
		{new(net.CIDRMask(24, 32)), "c404ffffff00"},
		{&net.HardwareAddr{0, 0, 0x5e, 0, 0x53, 0xff}, "c40600005e0053ff"},
		{new(new(net.HardwareAddr)), "d40300"},
		{&net.IPNet{IP: net.ParseIP("192.0.2.0"), Mask: net.CIDRMask(24, 32)}, "82a24950c4093139322e302e322e30a44d61736bc404ffffff00"},
		{&net.TCPAddr{IP: net.ParseIP("192.0.2.1"), Port: 443}, "83a24950c4093139322e302e322e31a4506f7274cd01bba45a6f6e65a0"},
		{new(netip.MustParseAddr("2001:db8::1")), "c41020010db8000000000000000000000001"},
		{new(netip.MustParseAddrPort("192.0.2.1:443")), "c406c0000201bb01"},
		{new(netip.MustParsePrefix("192.0.2.0/24")), "c405c000020018"},
		{&url.URL{Scheme: "https", Host: "example.com", Path: "/a b"}, "c41968747470733a2f2f6578616d706c652e636f6d2f6125323062"},
		{new(new(url.URL)), "c400"},
		{&url.Values{"a": {"b"}}, "81a16191a162"},
		{&http.Header{"A": {"b"}}, "81a14191a162"},
		{&mail.Address{Name: "A", Address: "a@example.com"}, "82a44e616d65a141a741646472657373ad61406578616d706c652e636f6d"},
		{new(json.RawMessage(`{"a":1}`)), "c4077b2261223a317d"},
		{new(json.Number("12.50")), "a531322e3530"},
		{&sql.NullString{String: "a", Valid: true}, "82a6537472696e67a161a556616c6964c3"},
		{&sql.NullInt64{Int64: 5, Valid: true}, "82a5496e74363405a556616c6964c3"},
		{&sql.NullFloat64{Float64: 0.5, Valid: true}, "82a7466c6f61743634cb3fe0000000000000a556616c6964c3"},
		{&sql.NullBool{Bool: true, Valid: true}, "82a4426f6f6cc3a556616c6964c3"},
		{&sql.NullTime{Time: instant, Valid: true}, "82a454696d65c70c010000000070dd552500000006a556616c6964c3"},
		{&sql.Null[int]{V: 5, Valid: true}, "82a15605a556616c6964c3"},
		{new(slog.LevelWarn), "c4045741524e"},
		{new(fs.FileMode(0o644)), "cd01a4"},
		{regexp.MustCompile("a+"), "c402612b"},
	} {
		data, err := codec.MessagePack().Append(nil, row.value)
		if got := hex.EncodeToString(data); err != nil || got != row.want {
			t.Errorf("%T is stored as %s (%v), want %s", row.value, got, err, row.want)
			continue
		}
		checkDecodesTo(t, data, row.value)
	}
}

// checkDecodesTo compares values by their text if they have one, because equal numbers and patterns
// can differ internally.
func checkDecodesTo(t *testing.T, data []byte, want any) {
	t.Helper()
	got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
	if err := codec.MessagePack().Decode(data, got); err != nil {
		t.Errorf("%T: got %v, want no error", want, err)
		return
	}
	if reflect.DeepEqual(got, want) {
		return
	}

	gotText, err := json.Marshal(got)
	testenv.Must(t, err)
	wantText, err := json.Marshal(want)
	testenv.Must(t, err)
	if !bytes.Equal(gotText, wantText) || string(wantText) == "{}" {
		t.Errorf("%T is decoded as %s, want %s", want, gotText, wantText)
	}
}

func TestZeroValuesOfStandardTypesThatEncodeThemselvesComeBack(t *testing.T) {
	t.Parallel()
	for _, zero := range []any{
		new(time.Time), new(big.Int), new(big.Rat), new(big.Float), new(url.URL), new(json.RawMessage),
		new(net.IP), new(net.IPMask), new(net.HardwareAddr), new(netip.Addr), new(netip.AddrPort), new(netip.Prefix),
		new(slog.Level), new(slog.LevelVar), new(rand.PCG),
	} {
		pointer := reflect.New(reflect.TypeOf(zero))
		pointer.Elem().Set(reflect.ValueOf(zero))
		for _, value := range []any{zero, pointer.Interface()} {
			data, err := codec.MessagePack().Append(nil, value)
			if err != nil {
				t.Errorf("%T: got %v, want no error", value, err)
				continue
			}
			checkDecodesTo(t, data, value)
		}
	}
}

// These types encode their zero values as nil, but don't decode empty bytes as zero.
func TestPointerToAZeroValueThatWouldNotComeBackIsRefused(t *testing.T) {
	t.Parallel()
	for _, zero := range []any{new(regexp.Regexp), new(x509.OID)} {
		data, err := codec.MessagePack().Append(nil, zero)
		testenv.Must(t, err)
		checkDecodesTo(t, data, zero)
	}
	for _, pointer := range []any{new(new(regexp.Regexp)), new(new(x509.OID))} {
		_, err := codec.MessagePack().Append(nil, pointer)
		testenv.WantMessage(t, err, "pointer to a nil value")
	}
}
