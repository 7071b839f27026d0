package sim

import (
	"fmt"
	"strings"
	"time"
)

// This file has the gray failures: the host is up and answers, but something in it is slow or silent.

// SetDelay makes each write take that much longer. 0 ends it.
func (d *Disk) SetDelay(delay time.Duration) {
	d.change(fmt.Sprintf("delays writes by %v", delay), func() { d.delay = delay })
}

// SetCPUDelay makes the host wait that long for a CPU before it handles a message or the end of a
// disk write. This includes messages between processes on the host. 0 ends it.
//
// Timers of the time package still fire on time, so an agent learns of the delay from CPUDelay.
func (h *Host) SetCPUDelay(delay time.Duration) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.cpuDelay = delay
	h.w.logLocked(fmt.Sprintf("%s: CPU delay %v", h.Name, delay))
}

// CPUDelay returns how late the timers of a real host with this CPU would fire.
func (h *Host) CPUDelay() time.Duration {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.cpuDelay
}

// replacedAfter is how long packages link and hraft take to replace a silent connection in their pools.
const replacedAfter = 500 * time.Millisecond

// pool stands for the connections that one host keeps to another, for Raft or for questions.
type pool struct {
	from, to *Host
	raft     bool
}

// Forget does what a NAT or a firewall does when it forgets the connections of a host: they fall
// silent in both directions, and nobody is notified. New connections work at once.
//
// A link breaks after BreakAfter. Raft's messages and questions wait until their connection is
// replaced, replacedAfter from the first of them.
func (n *Net) Forget(h *Host) {
	n.change("forget the connections of "+h.Name, func() {
		for _, s := range n.w.streams {
			if a, b := s.ends[0], s.ends[1]; (a.party.host == h) != (b.party.host == h) {
				s.silent, a.stalled, b.stalled = true, true, true
			}
		}
		for _, other := range n.w.hosts {
			for _, p := range []pool{{h, other, true}, {h, other, false}, {other, h, true}, {other, h, false}} {
				if other != h {
					n.forgotten[p] = 0
				}
			}
		}
	})
}

// untilReplaced returns how long an exchange has to wait because its connection was forgotten.
func (n *Net) untilReplaced(x *exchange, to *Host) time.Duration {
	p := pool{x.from.host, to, strings.HasPrefix(x.kind, "raft/")}
	if !p.raft && !strings.HasPrefix(x.kind, "ask/") {
		return 0 // it makes a connection of its own
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	at, forgotten := n.forgotten[p]
	if forgotten && at == 0 {
		at = n.w.Now() + replacedAfter
		n.forgotten[p] = at
	}
	return max(at-n.w.Now(), 0)
}
