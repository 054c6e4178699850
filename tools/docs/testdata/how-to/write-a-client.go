package guide

import (
	"net/http"

	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)
