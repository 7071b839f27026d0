package sim

import (
	"context"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// survey reads the deadlines of all clients, agents and the leader, for deadlineCheck. It does so whenever one
// may have changed: after each log entry, each message between an application and its agent, and each plain answer.
type survey struct {
	stirred chan struct{} // capacity 1

	mu      sync.Mutex // guards tenures
	tenures []tenure
}

// A tenure is a session or a plain hold, as its client sees it.
type tenure interface {
	// deadlines returns what the client and its agent rely on now. It returns false if the tenure is over.
	deadlines() (deadlines, bool)
}

// add adds a tenure, unless the survey has it.
func (s *survey) add(t tenure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.tenures, t) {
		s.tenures = append(s.tenures, t)
	}
	s.stir()
}

// stir asks for a survey. It does not wait, and takes no mutex.
func (s *survey) stir() {
	select {
	case s.stirred <- struct{}{}:
	default:
	}
}

// surveyUntil shows the deadlines to the checkers until ctx ends. Nobody else may call synctest.Wait meanwhile.
func (k *Checks) surveyUntil(ctx context.Context) {
	for {
		select {
		case <-k.survey.stirred:
		case <-ctx.Done():
			return
		}
		synctest.Wait() // so that no deadline moves between two readings
		select {
		case <-k.survey.stirred:
		default:
		}
		leaderDeadline := k.leaderDeadlines()
		for _, o := range k.survey.read() {
			o.leader = leaderDeadline(o.session)
			k.tell(o)
		}
	}
}

// read returns the deadlines of all tenures, and forgets those that are over.
func (s *survey) read() (all []deadlines) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tenures = slices.DeleteFunc(s.tenures, func(t tenure) bool {
		o, lasts := t.deadlines()
		if lasts {
			all = append(all, o)
		}
		return !lasts
	})
	return all
}

// leaderDeadlines returns a function that returns a session's leader deadline in true time, or 0. A leader
// does not count if the log has an entry of a later term, because it can end nothing.
func (k *Checks) leaderDeadlines() func(fsm.ID) time.Duration {
	m, l := k.c.leadership()
	k.mu.Lock()
	defer k.mu.Unlock()
	deposed := l == nil || l.Term() < k.term
	return func(id fsm.ID) time.Duration {
		if !deposed {
			if d, known := l.Deadline(id); known {
				return m.Host.True(d)
			}
		}
		return 0
	}
}

// agentDeadline returns a session's holder deadline at the member's agent in true time, or 0.
func (m *Member) agentDeadline(id fsm.ID) time.Duration {
	if d, known := m.local().Sessions().Deadline(id); known && d != 0 && m.Host.Up() {
		return m.Host.True(d)
	}
	return 0
}

// sdkSession is a session of the Go SDK. It implements tenure.
type sdkSession struct {
	owner
	id fsm.ID
}

func (s sdkSession) deadlines() (deadlines, bool) {
	a := s.app
	o := deadlines{session: s.id, holder: a.Name, client: a.m.Host.True(s.session.Deadline()), agent: a.m.agentDeadline(s.id)}
	a.mu.Lock()
	handles := slices.Clone(a.handles)
	a.mu.Unlock()
	for _, h := range handles {
		if h.session == s.session && h.Valid() {
			o.add(h)
		}
	}
	return o, s.Believes()
}

func (c *lineClient) deadlines() (deadlines, bool) {
	c.mu.Lock()
	o := deadlines{session: c.id, holder: c.app.Name, client: c.clock.True(time.Duration(c.until) * time.Millisecond), estimated: true}
	held := slices.DeleteFunc(c.sorted(), func(l *lineLock) bool { return l.token == 0 || !l.valid() })
	c.mu.Unlock()
	for _, l := range held {
		o.add(l)
	}
	o.agent = c.app.m.agentDeadline(c.id)
	return o, c.Believes()
}

func (p *plainHold) deadlines() (deadlines, bool) {
	o := deadlines{session: fsm.PlainID(p.owner, p.lock), holder: "plain " + p.owner}
	o.add(p)
	return o, p.Valid()
}

func (o *deadlines) add(x claim) {
	_, lock, token := x.grant()
	o.holds = append(o.holds, heldUntil{lock, token, x.Until()})
}
