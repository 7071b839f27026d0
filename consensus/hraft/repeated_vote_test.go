package hraft

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestRepeatedRequestGetsTheSameVote(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string // the candidates' ids
		index         uint64 // of the second request
		after         time.Duration
		stale         bool // the requests are for a stale voter
		granted       bool
	}{
		"the same":                      {first: "a", second: "a", granted: true},
		"another candidate":             {first: "a", second: "b"},
		"another log":                   {first: "a", second: "a", index: 1},
		"to a stale voter":              {first: "a", second: "a", stale: true, granted: true},
		"from another to a stale voter": {first: "a", second: "b", stale: true},
		"much later":                    {first: "a", second: "a", after: repeatWithin},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &receiver{messages: make(chan raft.RPC)}
				defer close(r.messages)
				go func() { // a voter that grants one vote, slowly
					granted := true
					for m := range r.messages {
						time.Sleep(3 * time.Second)
						m.Respond(&raft.RequestVoteResponse{Granted: granted}, nil)
						granted = false
					}
				}()
				ask := func(id string, index uint64) bool {
					answers := make(chan raft.RPCResponse, 1)
					q := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id), Addr: []byte("here:1")}, Term: 2, LastLogIndex: index}
					q.Candidate = q.Addr //lint:ignore SA1019 the library still fills it in
					if c.stale {
						q = WithoutID(q)
					}
					r.deliverVote(t.Context(), q, answers)
					return (<-answers).Response.(*raft.RequestVoteResponse).Granted
				}
				if !ask(c.first, 0) {
					t.Error("the first request is refused")
				}
				time.Sleep(c.after)
				if got := ask(c.second, c.index); got != c.granted {
					t.Errorf("the second request is granted: %t", got)
				}
			})
		})
	}
}
