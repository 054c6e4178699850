//go:build format1 || commit_e636b79 || commit_bab3d10 || commit_5e5d2ed

package main

var ofOperators map[string]scenario
