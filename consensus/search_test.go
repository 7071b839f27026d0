package consensus

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestRandomElections changes members at random, among cuts and restarts. Then a bare majority of the
// voters must elect a leader that has every committed lock.
//
// It runs a few fixed seeds or, if RAFTLOCK_SEED is set, RAFTLOCK_SCHEDULES seeds from that one on. A seed
// does not fix the library's election timeouts, so a failure may take several runs to repeat.
func TestRandomElections(t *testing.T) {
	needs.Also(t, "search")
	needs.Slow(t)
	for _, seed := range electionSeeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := &electionSearch{cluster: newCluster(t, 3, 3, nil), rand: rand.New(rand.NewPCG(seed, 1)), down: make(map[*member]bool)}
				defer s.close()
				defer s.reportFailure(seed)
				s.leader()
				time.Sleep(time.Second)
				for range 10 + s.rand.IntN(25) {
					s.step()
				}
				s.leaveBareMajority()
				s.checkElection()
			})
		})
	}
}

func electionSeeds(t *testing.T) (seeds []uint64) {
	if os.Getenv("RAFTLOCK_SEED") == "" {
		return []uint64{1, 2, 3, 52, 91, 382} // the last three find a voter that has missed a promotion
	}
	first := setting(t, "RAFTLOCK_SEED", 0)
	for i := range setting(t, "RAFTLOCK_SCHEDULES", 300) {
		seeds = append(seeds, first+i)
	}
	return seeds
}

func setting(t *testing.T, variable string, otherwise uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// electionSearch is the run of one seed.
type electionSearch struct {
	*cluster
	rand      *rand.Rand
	down      map[*member]bool
	committed []string // names for acquire
	history   []string
}

func (s *electionSearch) note(format string, args ...any) {
	s.history = append(s.history, fmt.Sprintf(format, args...))
}

func (s *electionSearch) reportFailure(seed uint64) {
	if s.t.Failed() {
		s.t.Logf("%s\nagain: RAFTLOCK_SCHEDULES=1 RAFTLOCK_SEED=%d go test ./consensus -run TestRandomElections -count 20", strings.Join(s.history, "\n"), seed)
	}
}

func (s *electionSearch) sleepUpTo(d time.Duration) {
	time.Sleep(time.Duration(s.rand.Int64N(int64(d))))
}

// leaderNow is like cluster.leader, but returns nil if nobody leads.
func (s *electionSearch) leaderNow() (leader *member, newest *Leadership) {
	for _, m := range s.members {
		if l := m.side.leadership(); l != nil && !s.down[m] && (newest == nil || l.Term() > newest.Term()) {
			leader, newest = m, l
		}
	}
	return leader, newest
}

func (s *electionSearch) ensureUp(m *member) {
	if s.down[m] {
		s.note("start %s", m.id)
		s.open(m)
		s.down[m] = false
	}
}

func (s *electionSearch) takeDown(m *member) {
	s.note("stop %s", m.id)
	s.stop(m)
	s.down[m] = true
}

// step makes one fault, repair or change of members.
func (s *electionSearch) step() {
	m := s.members[s.rand.IntN(len(s.members))]
	leader, l := s.leaderNow()
	switch draw := s.rand.IntN(10); {
	case draw == 0, l == nil && draw < 7:
		s.note("heal the network")
		s.net.Heal()
		s.ensureUp(m)
		s.sleepUpTo(3 * time.Second)
	case draw == 1 && !s.down[m]:
		s.takeDown(m)
	case draw == 2:
		s.note("isolate %s", m.id)
		s.net.Cut(m.addr, s.addrs(m)...)
	case l != nil && m != leader:
		if name := fmt.Sprint(len(s.committed)); propose(s.t, l, acquire(name)).err == nil {
			s.committed = append(s.committed, name)
		}
		s.changeRole(leader, l, m)
		s.sleepUpTo(200 * time.Millisecond)
	}
}

// changeRole adds, promotes or removes m. Sometimes the change reaches only a few servers.
func (s *electionSearch) changeRole(leader *member, l *Leadership, m *member) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	config, err := l.Configuration(ctx)
	if err != nil {
		return
	}
	if s.rand.IntN(4) == 0 {
		for _, follower := range s.followers(leader) {
			if s.rand.IntN(3) > 0 {
				s.note("cut %s from %s", leader.id, follower.id)
				s.net.Cut(leader.addr, follower.addr)
			}
		}
	}
	switch votes := hasVoter(config.Servers, m.id); {
	case !slices.ContainsFunc(config.Servers, func(x Server) bool { return x.ID == m.id }):
		s.note("%s adds %s: error %v", leader.id, m.id, config.AddNonvoter(ctx, m.id, string(m.addr)))
	case votes && votersAmong(s.members, config.Servers) > 3:
		s.note("%s removes %s: error %v", leader.id, m.id, config.Remove(ctx, m.id))
	case !votes && !s.down[m] && m.node.LogEnd() == leader.node.LogEnd():
		s.note("%s promotes %s: error %v", leader.id, m.id, config.AddVoter(ctx, m.id, string(m.addr)))
	}
}

func votersAmong(group []*member, config []Server) (n int) {
	for _, m := range group {
		if hasVoter(config, m.id) {
			n++
		}
	}
	return n
}

// leaveBareMajority ends every leadership, and lets only a bare majority run on, with a healed network.
func (s *electionSearch) leaveBareMajority() {
	s.note("isolate all")
	for _, m := range s.members {
		s.net.Cut(m.addr, s.addrs(m)...)
		s.ensureUp(m)
	}
	time.Sleep(3 * time.Second)
	survivors := s.drawBareMajority()
	for _, m := range s.members {
		if slices.Contains(survivors, m) {
			s.note("%s runs on: term %d, log end %v, verified %v, servers %v", m.id, m.node.Term(), m.node.LogEnd(), m.node.LogVerified(), s.serversOf(m))
		} else {
			s.takeDown(m)
		}
	}
	s.net.Heal()
}

// drawBareMajority returns servers with just enough voters, by the configuration in their newest log.
// That log is a voter's.
func (s *electionSearch) drawBareMajority() []*member {
	for _, bits := range s.rand.Perm(1 << len(s.members)) {
		var group []*member
		for i, m := range s.members {
			if bits>>i&1 == 1 {
				group = append(group, m)
			}
		}
		if len(group) == 0 {
			continue
		}
		newest := slices.MaxFunc(group, func(a, b *member) int { return a.node.LogEnd().Compare(b.node.LogEnd()) })
		config := s.serversOf(newest)
		if hasVoter(config, newest.id) && votersAmong(group, config) == votersAmong(s.members, config)/2+1 {
			return group
		}
	}
	s.t.Fatal("no group of servers is a bare majority")
	return nil
}

func (s *electionSearch) serversOf(m *member) []Server {
	servers, err := m.node.Servers()
	if err != nil {
		s.t.Fatal(err)
	}
	return servers
}

func (s *electionSearch) checkElection() {
	var leader *member
	until(s.t, "a leader commits", func() bool {
		var l *Leadership
		leader, l = s.leaderNow()
		return l != nil && propose(s.t, l, acquire("last")).err == nil
	})
	for _, name := range s.committed {
		if _, held := leader.node.StaleView().Get("l-" + name); !held {
			s.t.Errorf("the leader %s has lost the committed lock l-%s", leader.id, name)
		}
	}
}
