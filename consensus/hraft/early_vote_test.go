package hraft

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// holdDisk makes the server's writes wait until release is called.
func (s *server) holdDisk() (release func()) {
	hold := make(chan struct{})
	s.disk.Change(func() { s.disk.Hold = hold })
	return func() { close(hold) }
}

// campaign makes the server a candidate.
func (s *server) campaign() {
	s.t.Helper()
	q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if err := s.net.Listen("outside:1").TimeoutNow(s.id, s.addr, q, new(raft.TimeoutNowResponse)); err != nil {
		s.t.Fatal(err)
	}
}

// votesFor asks for the server's vote, in the name of a candidate that has a long log.
func (s *server) votesFor(candidate *server, term uint64) bool {
	var a raft.RequestVoteResponse
	q := &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate.id), Addr: []byte(candidate.addr)},
		Term:      term, LastLogTerm: term - 1, LastLogIndex: 100, LeadershipTransfer: true,
	}
	return s.net.Listen("outside:1").RequestVote(s.id, s.addr, q, &a) == nil && a.Granted
}

func stopAll(servers []*server) {
	for _, s := range servers {
		s.stop()
	}
}

func TestCandidateWinsOnlyWithItsVoteStored(t *testing.T) {
	for _, voters := range []int{1, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				servers := newGroup(t, voters, nil)
				defer stopAll(servers)
				candidate := servers[0]
				release := candidate.holdDisk()
				candidate.campaign()
				time.Sleep(200 * time.Millisecond)
				for _, s := range servers[1:] {
					if s.raft.CurrentTerm() != 2 {
						t.Errorf("%s was not asked while the candidate writes", s.id)
					}
				}
				if candidate.raft.State() == raft.Leader {
					t.Error("it leads before its vote is stored")
				}
				release()
				time.Sleep(50 * time.Millisecond)
				if candidate.raft.State() != raft.Leader {
					t.Error("it does not lead")
				}
			})
		})
	}
}

func TestCandidateRefusesARivalWhileItWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		servers := newGroup(t, 3, nil)
		defer stopAll(servers)
		defer servers[0].holdDisk()()
		servers[0].campaign()
		if servers[0].votesFor(servers[1], 2) {
			t.Error("it votes for itself and for another")
		}
	})
}

// After a restart with its old term, a server would let the old leader overwrite the entries.
func TestEntriesWaitForTheCandidatesTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, r := rafttest.NewDisk(), newRaft(DefaultConfig(), testHooks())
		written := make(chan struct{})
		r.unwritten.set(nil, written)
		go func() { _ = logStore{disk, r}.StoreLog(&raft.Log{Index: 1, Term: 2}) }()
		time.Sleep(time.Second)
		if last, _ := disk.LastIndex(); last != 0 {
			t.Error("an entry is stored before its term")
		}
		close(written)
		synctest.Wait()
		if last, _ := disk.LastIndex(); last != 1 {
			t.Error("the entry is not stored")
		}
	})
}

// dyingStore counts writes, and fails all after the first few.
type dyingStore struct {
	raft.StableStore
	left atomic.Int64
}

var errDied = errors.New("the power has failed")

func (d *dyingStore) Set(key, value []byte) error {
	if d.left.Add(-1) < 0 {
		return errDied
	}
	return d.StableStore.Set(key, value)
}

func (d *dyingStore) SetUint64(key []byte, value uint64) error {
	if d.left.Add(-1) < 0 {
		return errDied
	}
	return d.StableStore.SetUint64(key, value)
}

// A server votes, for itself or for another, and crashes after some writes. It starts again with our
// repairs, or with the library alone.
// If the vote has counted, the server must not give another.
func TestNoSecondVoteAfterACrash(t *testing.T) {
	const writesOfAVote = 2
	for _, own := range []bool{false, true} {
		for _, alone := range []bool{false, true} {
			for writes := range int64(writesOfAVote + 1) {
				t.Run(fmt.Sprintf("own=%t alone=%t writes=%d", own, alone, writes), func(t *testing.T) {
					bubble(t, func(t *testing.T) {
						servers := newGroup(t, 3, nil)
						defer stopAll(servers)
						s := servers[0]
						s.stop()
						// An older release has stored its last vote with the address of the second candidate.
						_ = s.disk.Set([]byte(storedCandidate), []byte(servers[2].addr))
						store := &dyingStore{StableStore: s.disk}
						store.left.Store(100)
						s.tune = func(cfg *Config) { cfg.Stable = store }
						s.start()
						store.left.Store(writes)

						var counted bool
						if own {
							s.campaign()
							time.Sleep(100 * time.Millisecond)
							counted = s.raft.State() == raft.Leader
						} else {
							counted = s.votesFor(servers[1], 2)
						}
						if counted != (writes == writesOfAVote) {
							t.Errorf("the vote has counted: %t", counted)
						}
						s.stop()
						s.tune, s.alone = nil, alone
						s.start()
						if counted && (s.raft.CurrentTerm() != 2 || s.votesFor(servers[2], 2)) {
							t.Errorf("it is in term %d, or votes again", s.raft.CurrentTerm())
						}
					})
				})
			}
		}
	}
}

// The library stores the term again when a candidate hears from the winner. On a slow disk, the
// winner would lose its lease meanwhile.
func TestLoserFollowsWithoutAWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		servers := newGroup(t, 3, nil)
		defer stopAll(servers)
		loser := servers[0]
		loser.net.Cut(loser.addr, servers[1].addr, servers[2].addr)
		loser.campaign()
		time.Sleep(10 * time.Millisecond)
		defer loser.holdDisk()()
		beat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("s1"), Addr: []byte("s1:1")}, Term: 2}
		var a raft.AppendEntriesResponse
		if err := loser.net.Listen("outside:1").AppendEntries(loser.id, loser.addr, beat, &a); err != nil || !a.Success || loser.raft.State() != raft.Follower {
			t.Errorf("the answer is %+v, %v, from a %v", a, err, loser.raft.State())
		}
	})
}

func TestRestartElectionTimer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		servers := newGroup(t, 3, nil)
		defer stopAll(servers)
		s := servers[0]
		var asked atomic.Int64
		s.net.Change(func() {
			s.net.Allow = func(from, _ raft.ServerAddress, q any) bool {
				if _, preVote := q.(*raft.RequestPreVoteRequest); preVote && from == s.addr {
					asked.Add(1)
				}
				return !slices.Contains([]raft.ServerAddress{servers[1].addr, servers[2].addr}, from)
			}
		})
		s.campaign()
		for range 20 {
			time.Sleep(500 * time.Millisecond)
			if err := s.ours.RestartElectionTimer(); err != nil {
				t.Fatal(err)
			}
		}
		if asked.Load() > 0 {
			t.Error("the election has timed out")
		}
		time.Sleep(2*time.Second + 100*time.Millisecond)
		if asked.Load() == 0 {
			t.Error("it does not time out after the last restart")
		}
	})
}
