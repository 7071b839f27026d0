// Package shortage recognizes a connection that has failed because of this host alone. Such an error says nothing
// about the network, the address or the other host. The package starts no goroutine.
package shortage

import (
	"errors"
	"slices"
	"syscall"
)

var errnos = []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EADDRNOTAVAIL}

// Is reports whether this host lacks what a connection needs: a descriptor, memory, or a local port or address.
func Is(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(errnos, errno)
}
