//go:build snippets

package guide

import (
	"github.com/idem-go/idem"
)

type ReceiptV2 struct{}
