//go:build snippets

package guide

import (
	"io"
	"net/http"

	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

var (
	url  string
	body io.Reader
)
