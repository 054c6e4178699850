//go:build !plan9

package failure

import (
	"errors"
	"syscall"
)

// transientErrnos are operating system errors that may not recur in another run, because they mean
// that the network failed or the machine ran out of a resource.
var transientErrnos = [...]syscall.Errno{
	syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ENETUNREACH, syscall.EHOSTUNREACH,
	syscall.ENETDOWN, syscall.ENETRESET, syscall.ENOTCONN, syscall.ENOBUFS, syscall.ESTALE, syscall.EBUSY,
	syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
}

func transientSystemError(err error) bool {
	for _, n := range transientErrnos {
		if errors.Is(err, n) {
			return true
		}
	}
	return false
}
