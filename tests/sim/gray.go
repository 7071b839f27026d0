package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"
)

// This file has the gray failures: the host is up and answers, but something in it is slow or silent.

// SetDelay makes each sync take that much longer. 0 ends it.
func (d *Disk) SetDelay(delay time.Duration) {
	d.change(fmt.Sprintf("delays syncs by %v", delay), func() { d.delay = delay })
}

// slowDisks delays the syncs of all voters, until undo is called.
func (s *Schedule) slowDisks(sync time.Duration) (undo func()) {
	voters := s.c.voters()
	slowDown(voters, sync)
	return func() {
		slowDown(voters, 0)
		for _, m := range voters {
			s.aftermath(m.Host.Disk.slowFor())
		}
	}
}

func slowDown(members []*Member, sync time.Duration) {
	for _, m := range members {
		m.Host.Disk.SetDelay(sync)
	}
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

// SetApplyDelay makes the member's replica take that long to apply an entry, while it stores entries
// as fast as before. 0 ends it.
func (m *Member) SetApplyDelay(delay time.Duration) {
	m.c.W.Logf("%s: apply delay %v", m.Host.Name, delay)
	m.applyDelay.Store(int64(delay))
}

// delayApply returns consensus.Config.BeforeApply for the incarnation that ends with ctx.
func (m *Member) delayApply(ctx context.Context) func(bytes int) {
	return func(bytes int) {
		if delay := m.applyTime(bytes); delay > 0 {
			select {
			case <-time.After(delay):
			case <-ctx.Done():
			}
		}
	}
}

// raftReplacesAfter is how long package hraft takes to replace a silent connection.
const raftReplacesAfter = 450 * time.Millisecond

// pool stands for the connections that one host keeps to another, for Raft or for questions.
type pool struct {
	from, to *Host
	raft     bool
}

// Forget does what a NAT or a firewall does when it forgets the connections of a host: they fall
// silent in both directions, and nobody is notified. New connections work at once.
//
// Without ClusterConfig.TCP, it imitates the real transports: a link breaks after BreakAfter, Raft's messages
// wait for raftReplacesAfter, and questions are lost until one has timed out or BreakAfter has passed.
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
		n.forgottenAt = n.w.Now()
		h.forgets++
	})
}

// untilReplaced returns how long one of Raft's messages has to wait because its connection was forgotten.
func (n *Net) untilReplaced(x *exchange, to *Host) time.Duration {
	if !strings.HasPrefix(x.kind, "raft/") {
		return 0
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	p := pool{x.from.host, to, true}
	at, forgotten := n.forgotten[p]
	if forgotten && at == 0 && n.w.Now() < n.forgottenAt+n.BreakAfter {
		at = n.w.Now() + raftReplacesAfter
		n.forgotten[p] = at
	}
	return max(at-n.w.Now(), 0)
}

// losesQuestion reports whether an exchange is a question on a forgotten connection.
func (n *Net) losesQuestion(x *exchange, to *Host) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	_, forgotten := n.forgotten[pool{x.from.host, to, false}]
	return forgotten && n.w.Now() < n.forgottenAt+n.BreakAfter && strings.HasPrefix(x.kind, "ask/")
}

// questionLost replaces the connection of a lost question, unless its caller has cancelled it.
func (n *Net) questionLost(x *exchange, to *Host) {
	if errors.Is(x.ctx.Err(), context.Canceled) {
		return
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	delete(n.forgotten, pool{x.from.host, to, false})
}

// closePools ends the forgotten connections that a crashed host had made. The caller holds mu.
func (n *Net) closePools(h *Host) {
	maps.DeleteFunc(n.forgotten, func(p pool, _ time.Duration) bool { return p.from == h })
}
