package gossip

import (
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// foreignRetention is how long a join target is remembered as belonging to another cluster. It
	// exceeds the join retry delay, so one lost answer does not clear the record.
	foreignRetention = 2 * time.Minute
	// foreignWarningInterval is the interval between warnings about the same foreign join target.
	foreignWarningInterval = 10 * time.Minute
)

// A foreignTarget is a join target that answers, but does not belong to this cluster: it has
// no key in common with this agent, or one of them has no key and the other requires one.
type foreignTarget struct {
	why      string
	answered time.Time
	warned   time.Time
}

// foreignTargets tracks the join targets that belong to another cluster. Only the joiner uses it.
type foreignTargets struct {
	log   *slog.Logger
	known map[netip.AddrPort]foreignTarget
}

// note records the result of joining one address of a target.
func (s *foreignTargets) note(t target, at netip.AddrPort, isForeign bool, err error) {
	if !isForeign {
		if err == nil {
			delete(s.known, at)
		}
		return
	}
	now, known := time.Now(), s.known[at]
	known.why, known.answered = t.describe(at)+": "+err.Error(), now
	if now.Sub(known.warned) >= foreignWarningInterval {
		known.warned = now
		message := "a join target does not belong to this cluster, or a key or CA is outdated on one of the two hosts"
		if outsideValidity(err) {
			message = "cannot join, because a certificate has expired or is not valid yet"
		}
		s.log.Warn(message, slog.String(key.Address, at.String()), slog.Any(key.Error, err), slog.String("join", t.host))
	}
	s.known[at] = known
}

// list drops targets not heard from for foreignRetention, and returns the error text for each
// remaining one.
func (s *foreignTargets) list() map[netip.AddrPort]string {
	maps.DeleteFunc(s.known, func(_ netip.AddrPort, known foreignTarget) bool {
		return time.Since(known.answered) >= foreignRetention
	})
	why := make(map[netip.AddrPort]string, len(s.known))
	for at, known := range s.known {
		why[at] = known.why
	}
	return why
}

func (p *Pool) isForeign(err error) bool {
	return p.cfg.ErrForeign != nil && errors.Is(err, p.cfg.ErrForeign)
}

// outsideValidity reports whether an ErrForeign is only due to the dates of a certificate. Such an error has the
// method OutsideValidity.
func outsideValidity(err error) bool { return errors.As(err, new(interface{ OutsideValidity() })) }

// ForeignTargets returns the join targets that answer, but do not belong to this cluster. Each
// text names the target and the reason. complete is false until every target was tried
// once. The channel of Changed is closed when the result changes.
func (p *Pool) ForeignTargets() (found []string, complete bool) {
	v := p.view.Load()
	return slices.Clone(v.foreignTargets), v.targetsTried
}

// targetsWereTried records that every join target was tried, and which ones belong to another
// cluster.
func (p *Pool) targetsWereTried(foreignTargets map[netip.AddrPort]string) {
	p.mu.Lock()
	p.foreignTargets, p.targetsTried = foreignTargets, true
	report := p.updateViewLocked()
	p.mu.Unlock()
	report()
}
