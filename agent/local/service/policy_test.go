package service

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// sharing is an agent whose leader says that the owner "me" shares each lock.
type sharing struct {
	standIn
	client *plain.Client
}

func (a *sharing) Plain() *plain.Client { return a.client }

func (a *sharing) Send(f *link.Up) {
	id := command.PlainID("me", "x")
	holder := &command.Holder{Session: id[:], Owner: "me", Token: 5, Mode: command.Mode_MODE_SHARED}
	answer := &link.Down{Frame: &linkpb.Down_Query{Query: &linkpb.QueryAnswer{
		Id: f.GetQuery().GetId(), Ok: true, Locks: []*linkpb.LockInfo{{Lock: "x", Holder: holder}},
	}}}
	if p := f.GetPropose(); p != nil {
		answer.Frame = &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED, Result: &command.Result{
			Code: command.Code_CODE_OK, TtlNanos: uint64(time.Minute),
			Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: 5, Mode: command.Mode_MODE_SHARED}},
		}}}
	}
	go a.client.Receive([]*link.Down{answer})
}

// A hold has used up its quota. A repeat of its acquire gets it again, but no other acquire of its owner does.
func TestQuotaLetsOnlyARepeatPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &sharing{client: (&standIn{}).Plain()}
		defer a.client.Close()
		a.client.LinkUp(&uplink.Link{Sender: a})
		s := New(a, Config{
			Clock: func() time.Duration { return 0 }, Wall: time.Now, Log: slog.New(slog.DiscardHandler),
			Identity: func(context.Context) (string, bool) { return "uid:1", true },
			Policy:   rulesOfTest{over: policy.Over{Text: "too many"}},
		})
		held := &command.PlainAcquire{Lock: "x", Owner: "me", RequestId: "r", TtlNanos: uint64(time.Minute), Identity: "uid:1"}
		if _, err := a.client.Try(t.Context(), held, &command.Terms{Mode: command.Mode_MODE_SHARED}); err != nil {
			t.Fatal(err)
		}
		q := &api.AcquireRequest{Lock: "x", Owner: "me"}
		for _, q.RequestId = range []string{"", "another", "r"} {
			_, err := s.Take(t.Context(), &api.TakeRequest{Acquire: q, Terms: &api.Terms{Mode: api.Mode_MODE_SHARED}})
			if repeat := q.RequestId == "r"; repeat && err != nil || !repeat && !isFor(err, api.Reason_REASON_LIMIT) {
				t.Errorf("with the request id %q: %v", q.RequestId, err)
			}
		}
		if r, err := s.Acquire(t.Context(), q); !isFor(err, api.Reason_REASON_LIMIT) {
			t.Errorf("asked for it alone, and was told %v, %v", r, err)
		}
	})
}
