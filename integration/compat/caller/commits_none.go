//go:build format1 || commit_e636b79 || commit_bab3d10 || commit_5e5d2ed || commit_5088082 || commit_84415b3 || commit_bdb5f9d || commit_b1f3d32b || commit_60fb51be

package main

var ofCommitMarks, ofStoredValues, ofLostResponses map[string]scenario
