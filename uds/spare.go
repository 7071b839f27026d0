package uds

import (
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// spareTimeout replaces refusalTimeout while there is only one descriptor, for which all other
// clients wait.
const spareTimeout = 500 * time.Millisecond

// spare is a descriptor in reserve. Without it, an agent that has run out of descriptors could not
// even accept a client to say so. Only the goroutine that accepts uses it.
type spare struct{ file *os.File }

// keep opens the descriptor, if it is not open and one is free.
func (s *spare) keep() {
	if s.file == nil {
		s.file, _ = os.Open(os.DevNull)
	}
}

func (s *spare) free() {
	if s.file != nil {
		_ = s.file.Close()
		s.file = nil
	}
}

// refuseNext accepts a waiting client with the spare descriptor, and refuses it. It reports whether
// it did. The caller has to call keep afterwards.
func (s *spare) refuseNext(l net.Listener, why error, r refusals) bool {
	if s.file == nil || !clientWaits(l) {
		return false
	}
	s.free()
	n, err := l.Accept()
	if err != nil {
		return false
	}
	r.refuse(n, why, spareTimeout)
	return true
}

// clientWaits reports whether Accept would find a client. Without a free descriptor, Accept fails
// whether there is one or not.
func clientWaits(l net.Listener) bool {
	events, _ := pollNow(l, unix.POLLIN)
	return events != 0
}
