package link

import (
	"errors"
	"slices"
	"syscall"
)

// temporaryErrors lists errors of accept that do not mean that the listener is broken.
// Either the process has no free file descriptor or memory at the moment, or the kernel
// reports an error of one connection that was waiting (accept(2), "Error handling").
var temporaryErrors = []syscall.Errno{
	syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED, syscall.EPERM,
	syscall.ENETDOWN, syscall.EPROTO, syscall.ENOPROTOOPT, syscall.EHOSTDOWN, syscall.EHOSTUNREACH, syscall.EOPNOTSUPP, syscall.ENETUNREACH,
}

func isTemporary(err error) bool {
	return slices.ContainsFunc(temporaryErrors, func(e syscall.Errno) bool { return errors.Is(err, e) })
}
