package gossip

import (
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftlock/raftlock/telemetry/key"
)

const (
	// strangerMemory is how long a join target is remembered as belonging to another cluster. It
	// exceeds the join retry delay, so one lost answer does not clear the record.
	strangerMemory = 2 * time.Minute
	// strangerWarningInterval is the interval between warnings about the same foreign join target.
	strangerWarningInterval = 10 * time.Minute
)

// A stranger is a join target that answers, but does not belong to this cluster: it has
// no key in common with this agent, or one of them has no key and the other requires one.
type stranger struct {
	why      string
	answered time.Time
	warned   time.Time
}

// strangers tracks the join targets that belong to another cluster. Only the joiner uses it.
type strangers struct {
	log   *slog.Logger
	known map[netip.AddrPort]stranger
}

// note records the result of joining a target.
func (s *strangers) note(at netip.AddrPort, isStranger bool, err error) {
	if !isStranger {
		if err == nil {
			delete(s.known, at)
		}
		return
	}
	now, known := time.Now(), s.known[at]
	known.why, known.answered = at.String()+": "+err.Error(), now
	if now.Sub(known.warned) >= strangerWarningInterval {
		known.warned = now
		s.log.Warn("a join target does not belong to this cluster", slog.String(key.Address, at.String()), slog.Any(key.Error, err))
	}
	s.known[at] = known
}

// list drops targets not heard from for strangerMemory, and returns the error text for each
// remaining one.
func (s *strangers) list() map[netip.AddrPort]string {
	maps.DeleteFunc(s.known, func(_ netip.AddrPort, known stranger) bool { return time.Since(known.answered) >= strangerMemory })
	why := make(map[netip.AddrPort]string, len(s.known))
	for at, known := range s.known {
		why[at] = known.why
	}
	return why
}

func (p *Pool) isStranger(err error) bool {
	return p.cfg.Stranger != nil && errors.Is(err, p.cfg.Stranger)
}

// Strangers returns the join targets that answer, but do not belong to this cluster. Each
// text names the target and the reason. complete is false until every target was tried
// once. The channel of Changed is closed when the result changes.
func (p *Pool) Strangers() (found []string, complete bool) {
	v := p.view.Load()
	return slices.Clone(v.strangers), v.targetsTried
}

// targetsWereTried records that every join target was tried, and which ones belong to another
// cluster.
func (p *Pool) targetsWereTried(strangers map[netip.AddrPort]string) {
	p.mu.Lock()
	p.strangers, p.targetsTried = strangers, true
	report := p.updateViewLocked()
	p.mu.Unlock()
	report()
}
