package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// surroundings is the gossip, the network and the disk of one Peers.
type surroundings struct {
	mu       sync.Mutex // guards the rest
	members  []Member
	clusters map[string]string // what the agent at a peer address answers; others are silent
	voters   []string
	leader   string
	file     []byte
	diskErr  error
	saves    int
	asked    int
	joined   []string
	pool     []Member // what a join adds to the members

	failedReads int // how many more reads fail
}

func locked[T any](s *surroundings, f func() T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f()
}

func (s *surroundings) Members() []Member        { return locked(s, func() []Member { return s.members }) }
func (s *surroundings) Changed() <-chan struct{} { return nil }

func (s *surroundings) Join(_ context.Context, address string) error {
	time.Sleep(10 * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.joined, s.members = append(s.joined, address), slices.Concat(s.members, s.pool)
	return nil
}

func (s *surroundings) Ask(_ context.Context, address string, _ *linkpb.Question) (*linkpb.Answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	cluster, up := s.clusters[address]
	if !up {
		return nil, errors.New("refused")
	}
	return &linkpb.Answer{Answer: &linkpb.Answer_Founding{Founding: &linkpb.FoundingAnswer{MemberOf: cluster}}}, nil
}

func (s *surroundings) Load(string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failedReads > 0 {
		s.failedReads--
		return nil, syscall.EIO
	}
	return s.file, s.diskErr
}

func (s *surroundings) Save(_ string, value []byte) error {
	return locked(s, func() error {
		if s.diskErr == nil {
			s.file = value
			s.saves++
		}
		return s.diskErr
	})
}

const ownCluster = "c-1-aa"

// runPeers starts the agent of host 50 on the disk, lets it run, and stops it. It returns the log.
func (s *surroundings) runPeers(d time.Duration) (*Peers, string) {
	var log strings.Builder
	p := NewPeers(PeersConfig{
		Self:      Self{Name: "h50", Address: "10.0.0.50:7950", ServerID: "s50"},
		ClusterID: func() string { return ownCluster },
		Leader:    func() string { return s.leader },
		Voters:    func(context.Context) []string { return s.voters },
		Network:   s, Gossip: s, Store: s, Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	var group sync.WaitGroup
	group.Go(func() { _ = p.Remember(ctx) })
	group.Go(func() { _ = p.Search(ctx) })
	group.Wait()
	return p, log.String()
}

// agentsAt returns agents of this cluster that advertise a name for their peer port.
func agentsAt(first, last int) (members []Member) {
	for i := first; i <= last; i++ {
		members = append(members, Member{
			Address: fmt.Sprintf("h%d:7950", i), GossipAddress: fmt.Sprintf("10.0.0.%d:7946", i), ServerID: fmt.Sprintf("s%02d", i), ClusterID: ownCluster,
		})
	}
	return members
}

func wantRemembered(t *testing.T, p *Peers, hosts ...int) {
	t.Helper()
	var want []string
	for _, i := range hosts {
		want = append(want, fmt.Sprintf("10.0.0.%d:7950", i))
	}
	if got := p.Addresses(); !slices.Equal(got, want) {
		t.Errorf("remembered: %v, want %v", got, want)
	}
}

func TestRememberedAddressIsAskedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &surroundings{members: agentsAt(1, 7)}
		s.runPeers(time.Second)
		s.members, s.clusters = nil, map[string]string{
			"10.0.0.1:7950": ownCluster,
			"10.0.0.2:7950": "c-2-bb", // recovered from it
			"10.0.0.3:7950": "other",
			"10.0.0.4:7950": "",       // in no cluster yet
			"10.0.0.5:7950": "c",      // given up for it
			"10.0.0.6:7950": "c-1-bb", // recovered from the same cluster
		}
		s.runPeers(time.Second)
		if slices.Sort(s.joined); !slices.Equal(s.joined, []string{"10.0.0.1:7946", "10.0.0.2:7946"}) {
			t.Errorf("joined %v", s.joined)
		}
	})
}

func TestOneJoinIsEnoughForOnePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &surroundings{members: agentsAt(1, 9), clusters: make(map[string]string)}
		p, _ := s.runPeers(time.Second)
		for _, address := range p.Addresses() {
			s.clusters[address] = ownCluster
		}
		s.members, s.pool = nil, s.members
		s.runPeers(time.Minute)
		if len(s.joined) != 1 {
			t.Errorf("joined %v", s.joined)
		}
	})
}

func TestSearchRestsWhileTheLeaderIsInView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &surroundings{members: agentsAt(1, 3), leader: "s01"}
		s.runPeers(time.Second)
		s.members = agentsAt(1, 1)
		if s.runPeers(time.Hour); s.asked != 0 || s.saves != 1 {
			t.Errorf("%d questions and %d writes", s.asked, s.saves)
		}
		s.leader = "s02" // Raft reaches it, but gossip is divided
		if s.runPeers(time.Second); s.asked != 2 {
			t.Errorf("%d questions to the two agents that are not in view", s.asked)
		}
	})
}

func TestWhoIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &surroundings{members: agentsAt(1, 4)}
		s.members[3].ClusterID = "other"
		s.runPeers(time.Second)
		s.members = agentsAt(3, 3)
		s.members[0].GossipAddress = "10.0.0.33:7946" // it has moved, and the others are away
		p, _ := s.runPeers(time.Hour)
		wantRemembered(t, p, 33, 1, 2)

		s.members, s.voters = slices.Concat(agentsAt(10, 49), agentsAt(51, 60)), []string{"s01", "s30", "s40"}
		p, _ = s.runPeers(time.Second)
		large := []int{30, 40, 1, 51, 52, 53, 54, 55, 56, 57, 58, 59, 60, 10, 11, 12}
		wantRemembered(t, p, large...)

		s.voters = nil // it starts again, and no leader says who votes
		p, _ = s.runPeers(time.Hour)
		wantRemembered(t, p, large...)
	})
}

func TestDamagedAddressesAreWrittenAgain(t *testing.T) {
	for _, file := range []string{"", "\x00\x00", `[{"address":"10.0.0.1:7950","gos`, `{}`, `[null]`, `[{"address":":7950","gossip":":7946"}]`} {
		synctest.Test(t, func(t *testing.T) {
			s := &surroundings{members: agentsAt(2, 2), file: []byte(file)}
			if _, log := s.runPeers(time.Second); !strings.Contains(log, "cannot be read") {
				t.Errorf("%q: the log has %q", file, log)
			}
			s.members = nil
			p, _ := s.runPeers(time.Second)
			wantRemembered(t, p, 2)
		})
	}
}

func TestUnreadAddressesAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &surroundings{members: agentsAt(1, 1)}
		s.runPeers(time.Second)
		s.members, s.failedReads = agentsAt(2, 2), 3
		p, _ := s.runPeers(time.Hour)
		wantRemembered(t, p, 2, 1)
	})
}

func TestAddressesOnAFailingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &surroundings{members: agentsAt(1, 1), diskErr: errors.New("no space left")}
		time.AfterFunc(time.Hour, func() { locked(s, func() error { s.diskErr = nil; return nil }) })
		if _, log := s.runPeers(2 * time.Hour); strings.Count(log, "cannot be saved") != 1 || s.saves != 1 {
			t.Errorf("%d writes, and the log has %q", s.saves, log)
		}
	})
}
