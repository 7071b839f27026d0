//go:build !linux && !darwin

package raftlock

import (
	"fmt"
	"runtime"
	"time"
)

// hostClock fails: no agent runs on this system, so there is no clock to share with one.
func hostClock() (func() time.Duration, error) {
	return nil, fmt.Errorf("%w: sessions need Linux or macOS, and this is %s (on Windows, use WSL 2)", ErrClock, runtime.GOOS)
}
