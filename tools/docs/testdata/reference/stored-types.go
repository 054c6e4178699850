package guide

import "github.com/idem-go/idem/tools/docs/code/anthropic"
