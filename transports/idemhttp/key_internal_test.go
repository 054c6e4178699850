package idemhttp

import "testing"

func TestJSONBodyIsReadInEveryMarkedEncoding(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"ä\n", "\ufeffä\n", "\xff\xfe\xe4\x00\n\x00", "\xfe\xff\x00\xe4\x00\n"} {
		if got := string(bodyAsUTF8([]byte(body))); got != "ä\n" {
			t.Errorf("%q: got %q, want %q", body, got, "ä\n")
		}
	}
}
