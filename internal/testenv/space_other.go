//go:build !linux

package testenv

// freeBytes returns 0, because it's needed only for /dev/shm on Linux.
func freeBytes(string) uint64 { return 0 }
