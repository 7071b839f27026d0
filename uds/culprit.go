package uds

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// culpritLasts is how long the name of the culprit is reused, so that a flood of refused
// connections does not count all open ones each time.
const culpritLasts = time.Second

// program is all processes of one user that have the same name.
type program struct{ user, command string }

// culprit names the program with the most connections, and its process with the most. Counting by
// program finds one that starts a process for each connection too. The caller holds mu.
func (l *connections) culprit() string {
	if time.Since(l.namedAt) < culpritLasts {
		return l.named
	}
	top, all := mostFrequent(l.open, func(p *Peer) (program, bool) { return program{p.Identity(), p.Command}, true })
	pid, own := mostFrequent(l.open, func(p *Peer) (int32, bool) { return p.PID, top == program{p.Identity(), p.Command} })
	switch {
	case all == 0:
		l.named = "no client is connected"
	case pid == 0:
		l.named = fmt.Sprintf("%d connections come from %s, outside the agent's PID namespace", all, top.user)
	default:
		l.named = fmt.Sprintf("%d connections come from %q of %s, %d of them from pid %d", all, top.command, top.user, own, pid)
	}
	l.namedAt = time.Now()
	return l.named
}

// mostFrequent returns the key that the most connections have, and their number. It counts only
// those for which key returns true.
func mostFrequent[K comparable](open map[*conn]struct{}, key func(*Peer) (K, bool)) (top K, most int) {
	counts := make(map[K]int)
	for c := range open {
		if k, ok := key(c.peer); ok {
			if counts[k]++; counts[k] > most {
				top, most = k, counts[k]
			}
		}
	}
	return top, most
}

// shortage explains an error of the kernel for which outOfResources is true.
func (l *connections) shortage(err error) error {
	if cause, ok := errors.AsType[syscall.Errno](err); ok {
		err = cause // the call that met it does not matter
	}
	if errors.Is(err, syscall.EMFILE) { // the other shortages are the host's, and a higher limit would not help
		err = fmt.Errorf("%w; it may open %d files (LimitNOFILE)", err, DescriptorsMax())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Errorf("the agent cannot take another connection: %w; %s", err, l.culprit())
}
