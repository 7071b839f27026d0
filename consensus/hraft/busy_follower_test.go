package hraft

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestOnlyTheLeadersHeartbeatIsAnsweredBesideAWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		servers := newGroup(t, 3, nil)
		defer stopAll(servers)
		leader := leaderOf(t, servers)
		time.Sleep(time.Second)
		follower := servers[slices.IndexFunc(servers, func(s *server) bool { return s != leader })]
		term, last := leader.raft.CurrentTerm(), leader.raft.LastIndex()
		beat := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte(leader.id)}, Term: term}
		if follower.ours.AnswerBusy(&beat) != nil {
			t.Error("an idle main loop does not get the heartbeat")
		}
		defer follower.holdDisk()()
		leader.apply("entry")
		time.Sleep(time.Second)

		for name, change := range map[string]func(*raft.AppendEntriesRequest){
			"an older term":  func(q *raft.AppendEntriesRequest) { q.Term-- },
			"a newer term":   func(q *raft.AppendEntriesRequest) { q.Term++ },
			"another server": func(q *raft.AppendEntriesRequest) { q.ID = []byte("other") },
			"entries":        func(q *raft.AppendEntriesRequest) { q.PrevLogEntry, q.Entries = last, []*raft.Log{{Index: last + 1}} },
		} {
			q := beat
			change(&q)
			if follower.ours.AnswerBusy(&q) != nil || time.Since(follower.ours.LastContact()) < time.Second {
				t.Errorf("an append with %s is answered", name)
			}
		}
		if a := follower.ours.AnswerBusy(&beat); a == nil || !IsBusyAnswer(a) || a.Term != term || time.Since(follower.ours.LastContact()) != 0 {
			t.Errorf("the answer to the heartbeat is %+v", a)
		}
	})
}

// The main loop can begin a write just after the heartbeat has arrived.
func TestWaitingHeartbeatIsAnsweredOnceAWriteBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, begins := &receiver{messages: make(chan raft.RPC)}, time.Now().Add(time.Millisecond)
		r.busyAnswer.Store(new(BusyAnswer(func(*raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
			if time.Now().Before(begins) {
				return nil
			}
			return new(raft.AppendEntriesResponse)
		})))
		answers := make(chan raft.RPCResponse, 1)
		if !r.deliverAppend(t.Context(), raft.RPC{Command: new(raft.AppendEntriesRequest), RespChan: answers}) || len(answers) != 1 {
			t.Error("no answer")
		}
	})
}

// The main loop cuts the log's tail for a new leader. The head is cut beside it, after a snapshot.
func TestOnlyACutOfTheTailMakesAFollowerBusy(t *testing.T) {
	for index, busy := range map[uint64]bool{1: false, 3: true} {
		synctest.Test(t, func(t *testing.T) {
			d := newTestDisk()
			base, r := hungDeletes{testBase{d.db, d}, make(chan struct{})}, newRaft(DefaultConfig(), testHooks())
			defer close(base.hold)
			if err := base.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}}); err != nil {
				t.Fatal(err)
			}
			go func() { _ = logStore{base, r}.DeleteRange(index, index) }()
			synctest.Wait()
			if r.Appending() != busy {
				t.Errorf("busy while entry %d is cut: %t", index, !busy)
			}
		})
	}
}
