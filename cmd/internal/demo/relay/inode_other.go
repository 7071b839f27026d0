//go:build !linux

package relay

import (
	"errors"
	"net"
)

// inodeOf needs Linux, as the demo does.
func inodeOf(_, _ net.Addr) (uint32, error) { return 0, errors.ErrUnsupported }
