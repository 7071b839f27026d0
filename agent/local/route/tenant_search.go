package route

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// failuresToReport is how many attempts in a row must fail in the same way before applications
	// are told. One server may have an old tenants file or certificate.
	failuresToReport = 3
	// refusedPause is added to the backoff while the servers refuse this sidecar.
	refusedPause = time.Second
)

// attempt is one login at one server.
type attempt struct {
	address string
	number  uint64
	hinted  bool // another server named this one as the leader
	conn    link.UpConn
	welcome *linkpb.Welcome
	err     error
}

// silentLink is the link that stays open during a search, because its leader may answer again.
type silentLink struct {
	*sender
	number  uint64
	cluster string
	hung    bool // its leader still leads, so the connection should be replaced
}

// tenantSearch is one search for the leader.
type tenantSearch struct {
	*Tenant
	current *silentLink    // nil: there is no link
	open    map[string]int // unanswered attempts, by address
	// These count attempts: all that failed, and in a row those that were refused, that found no
	// quorum, and that reached no server.
	failed, refused, withoutQuorum, unreached int
	// unresolved says why the latest attempt failed, if that was in the lookup of a name.
	unresolved *finding.Finding
}

// search returns an accepted attempt. It returns nil when ctx ends, and when the current link works
// again or has to be replaced.
//
// It makes one attempt at a time. If that stays unanswered, the next starts beside it: a busy server
// would waste its work on an abandoned handshake. All attempts have the same link number, so the
// leader accepts only one of them, and none if it still has the current link.
func (t *Tenant) search(ctx context.Context, current *silentLink) *attempt {
	s := tenantSearch{Tenant: t, current: current, open: make(map[string]int)}
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, unanswered := make(chan *attempt), 0
	due := time.NewTimer(s.firstPause())
	defer due.Stop()
	start := func(a *attempt) {
		a.number = t.number
		if current != nil {
			a.number = current.number
		}
		s.open[a.address]++
		all.Go(func() { t.try(ctx, a, answers) })
		due.Reset(suspectAfter<<min(unanswered, 4) + t.spread())
		unanswered++
	}
	for current == nil || !current.hung {
		select {
		case <-t.probes:
		case <-ctx.Done():
			return nil
		case <-due.C:
			if current != nil && current.silence() < suspectAfter+t.spread()/2 && t.cfg.Sessions.SilentThirds() == 0 {
				return nil
			}
			if unanswered >= failuresToReport {
				s.tell(api.Reason_REASON_NO_QUORUM, cmp.Or(s.unresolved, finding.ServersSilent.New(nil)))
			}
			start(&attempt{address: s.nextAddress()})
		case a := <-answers:
			s.open[a.address]--
			unanswered = 0
			if a.err == nil && s.accept(a) {
				return a
			}
			if hint := s.note(a); hint != "" && !a.hinted && s.open[hint] == 0 {
				start(&attempt{address: hint, hinted: true})
			} else {
				due.Reset(s.backoff())
			}
		}
	}
	return nil
}

// try makes an attempt, and hands it to the search unless that has ended.
func (t *Tenant) try(ctx context.Context, a *attempt, answers chan<- *attempt) {
	a.conn, a.welcome, a.err = t.cfg.Login(ctx, a.address, a.number)
	select {
	case answers <- a:
	case <-ctx.Done():
		if a.err == nil {
			a.conn.Close()
		}
	}
}

// firstPause spreads the sidecars that have lost their leader at the same moment.
func (s *tenantSearch) firstPause() time.Duration {
	if s.current != nil {
		return s.spread()/2 + rand.N(s.spread())/2
	}
	return rand.N(s.spread())
}

func (s *tenantSearch) backoff() time.Duration {
	d := min(backoffMin<<min(s.failed, 10), backoffMax)
	s.failed++
	if s.refused >= failuresToReport {
		d += refusedPause
	}
	return d/2 + rand.N(d) + rand.N(s.spread())
}

// nextAddress takes the addresses of Join in turn. If it can, it skips those that have not answered
// yet, and at first that of the lost leader.
func (s *tenantSearch) nextAddress() (address string) {
	for range len(s.cfg.Join) + 1 {
		s.turn++
		address = s.cfg.Join[s.turn%len(s.cfg.Join)]
		if s.open[address] == 0 && (s.failed > 0 || address != s.last.Address) {
			break
		}
	}
	return address
}

// accept reports whether to use the link that a server has granted. If not, it closes the link.
func (s *tenantSearch) accept(a *attempt) bool {
	if w := a.welcome; s.current != nil && w.Tenant.GetClusterId() == s.current.cluster && w.Term < s.last.Term {
		a.err = errors.New("the server was the leader of an earlier term")
	} else if a.err = s.cfg.Accept(w); a.err == nil {
		return true
	}
	a.conn.Close()
	return false
}

// note draws the conclusions from a failed attempt, and returns the leader's address if that is
// worth a try.
func (s *tenantSearch) note(a *attempt) (hint string) {
	s.cfg.Log.Debug("cannot connect to leader", "to", a.address, "error", a.err)
	if s.unresolved = nil; errors.As(a.err, new(*net.DNSError)) {
		s.unresolved = finding.ServersUnresolved.New(finding.Values{"error": a.err})
	}
	w := a.welcome
	if w != nil {
		s.unreached = 0
		if text := w.Tenant.GetDetail(); text != "" && w.Refusal == linkpb.Welcome_REFUSAL_NOT_LEADER {
			s.awaits.Store(&news{text, time.Now()})
		}
		if w.Refusal != linkpb.Welcome_REFUSAL_NOT_LEADER {
			s.hint.forget()
		} else if s.hint.named(w.LeaderAddress, unreachedAfter+s.spread()) { // a new leader may be busy with logins
			s.cfg.Log.Warn("no leader is reachable", "reason", finding.Sentence(s.hint.unreached()))
		}
	}
	switch why, detail := refusalOf(a); {
	case detail != nil:
		s.unreached = 0
		s.refused++
		if s.refused >= failuresToReport {
			s.tell(why, detail)
		}
	case w == nil && a.hinted: // the leader has just died, or this pod reaches only the balancer
	case w == nil:
		s.unreached++
		if s.unreached >= len(s.cfg.Join) {
			detail = cmp.Or(s.unresolved, unreachable(a.address, a.err))
		} else if s.refused > 0 {
			break // one dead server does not outweigh a refusal by the others
		}
		s.noteNoQuorum(detail)
	case w.Tenant.GetNoQuorum():
		s.noteNoQuorum(nil)
	case s.current != nil && w.Term <= s.last.Term && (w.Refusal == linkpb.Welcome_REFUSAL_OLD_LINK || w.LeaderAddress != ""):
		s.withoutQuorum = 0
		s.current.hung = s.cfg.Sessions.SilentThirds() >= 2+s.relinks
		if s.current.hung {
			s.relinks = min(s.relinks+1, relinksMax)
			s.cfg.Log.Info("the leader does not answer heartbeats; reconnecting", "term", s.last.Term)
		}
		s.tell(api.Reason_REASON_NO_LEADER, nil)
	case w.Refusal == linkpb.Welcome_REFUSAL_OLD_LINK: // the leader accepted an attempt whose answer has not come
		s.number = max(s.number, a.number+1)
	default:
		s.withoutQuorum = 0
		if w.LeaderAddress == "" { // otherwise only the leader can tell whether a refusal is over
			s.refused = 0
		}
		s.tell(api.Reason_REASON_NO_LEADER, nil)
		return w.LeaderAddress
	}
	return ""
}

// unreachable describes a failed connection, with advice if address has the default gossip or peer port.
func unreachable(address string, err error) *finding.Finding {
	if _, port, _ := net.SplitHostPort(address); port == "7946" || port == "7950" {
		return finding.ServersAtWrongPort.New(finding.Values{"error": err})
	}
	return finding.ServersUnreachable.New(finding.Values{"error": err})
}

func (s *tenantSearch) noteNoQuorum(detail *finding.Finding) {
	s.withoutQuorum++
	if s.withoutQuorum >= max(failuresToReport, len(s.cfg.Join)) {
		s.refused = 0
		s.tell(api.Reason_REASON_NO_QUORUM, detail)
	}
}

// tell reports why there is no link, unless the current one may still work or a refusal stands.
func (s *tenantSearch) tell(why api.Reason, detail *finding.Finding) {
	switch {
	case s.current == nil && (why != api.Reason_REASON_NO_LEADER || s.refused < failuresToReport):
		s.report(why, detail)
	case s.current == nil, !s.cfg.Sessions.LeaderSilent():
	case why == api.Reason_REASON_NO_QUORUM:
		s.cfg.Sessions.SetReach(why)
	default: // the link may work again at any moment, so nothing is refused
		s.cfg.Sessions.SetReach(api.Reason_REASON_NO_LEADER)
	}
}

// refusalOf returns what applications are told if an attempt failed because of who this sidecar is.
// Otherwise detail is nil.
func refusalOf(a *attempt) (why api.Reason, detail *finding.Finding) {
	if errors.As(a.err, new(LoginError)) {
		return api.Reason_REASON_DENIED, finding.TenantLink.New(finding.Values{"error": a.err})
	}
	switch a.welcome.GetRefusal() {
	case linkpb.Welcome_REFUSAL_UNSPECIFIED, linkpb.Welcome_REFUSAL_NOT_LEADER, linkpb.Welcome_REFUSAL_OLD_LINK:
		return api.Reason_REASON_OK, nil
	case linkpb.Welcome_REFUSAL_QUOTA:
		why = api.Reason_REASON_LIMIT
	default:
		why = api.Reason_REASON_DENIED
	}
	return why, finding.SidecarRefused.New(finding.Values{"reason": cmp.Or(a.welcome.Tenant.GetDetail(), a.welcome.Refusal.String())})
}
