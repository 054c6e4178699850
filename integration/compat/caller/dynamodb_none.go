//go:build format1 || commit_e636b79 || commit_bab3d10 || commit_5e5d2ed || commit_5088082 || commit_84415b3 || commit_bdb5f9d

package main

import "github.com/idem-go/idem/driver"

func openDynamoDB(string, string) driver.Driver {
	panic("this version has no driver for DynamoDB")
}
