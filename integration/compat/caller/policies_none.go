//go:build format1 || commit_e636b79 || commit_bab3d10 || commit_5e5d2ed || commit_5088082 || commit_84415b3 || commit_bdb5f9d || commit_b1f3d32b || commit_60fb51be || commit_7d64ad1b || commit_b5a9d8d6 || commit_7b4b660a || commit_a1fee5bf || commit_dd62bbb9 || commit_21e05a25 || commit_924cdb1e || commit_b8749e26 || commit_50bd7e94 || commit_9308a7ce

package main

import "github.com/idem-go/idem"

var (
	storeDeclines, limitReruns []idem.OperationOption
	ofHolds                    map[string]scenario
)
