package link

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func withSelf(t *testing.T, h *handler, f func(t *testing.T, s *Self)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := NewSelf(func() Handler { return h })
		defer s.Close()
		f(t, s)
	})
}

func dialSelf(t *testing.T, s *Self) UpConn {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // the link outlives it
	up, welcome, err := s.Dial(ctx, "any", hello())
	if err != nil || welcome.Term != 3 {
		t.Fatalf("got %v, %v", welcome, err)
	}
	return up
}

func TestSelfKeepsTheOrderOfFrames(t *testing.T) {
	echo := func(conn DownConn) {
		var answers []*Down
		for len(answers) <= framesMax {
			frames, err := conn.Recv()
			if err != nil {
				return
			}
			for _, f := range frames {
				answers = append(answers, beatAnswer(f.GetBeat().Number))
			}
		}
		_ = conn.Send(answers)
	}
	withSelf(t, &handler{link: echo}, func(t *testing.T, s *Self) {
		up := dialSelf(t, s)
		var frames []*Up
		var sent, got []uint64
		for n := range uint64(framesMax + 1) {
			frames, sent = append(frames, beat(n)), append(sent, n)
		}
		err := up.Send(frames)
		for err == nil {
			var answers []*Down
			answers, err = up.Recv()
			for _, a := range answers {
				got = append(got, a.GetBeat().Number)
			}
		}
		if !slices.Equal(got, sent) || !errors.Is(err, ErrClosed) {
			t.Errorf("got %d of %d answers, and then %v", len(got), len(sent), err)
		}
	})
}

// The leader changes the commands that it gets, an agent sends a command again, and a result can be part of the state.
func TestSelfSharesNoMessage(t *testing.T) {
	sent, answer, cached := beat(1), beatAnswer(1), &linkpb.Answer{Agent: "a"}
	h := &handler{
		link: func(conn DownConn) {
			frames, _ := conn.Recv()
			frames[0].GetBeat().Number = 2
			_ = conn.Send([]*Down{answer})
		},
		answer: func(_ context.Context, q *linkpb.Question) (*linkpb.Answer, error) {
			q.From = "b"
			return cached, nil
		},
	}
	withSelf(t, h, func(t *testing.T, s *Self) {
		up, q := dialSelf(t, s), question()
		sendErr := up.Send([]*Up{sent})
		frames, recvErr := up.Recv()
		a, askErr := s.Ask(t.Context(), "any", q)
		if err := errors.Join(sendErr, recvErr, askErr); err != nil {
			t.Fatal(err)
		}
		frames[0].GetBeat().Number, a.Agent = 2, "b"
		if sent.GetBeat().Number != 1 || answer.GetBeat().Number != 1 || q.From != "me" || cached.Agent != "a" {
			t.Errorf("the other end has changed one of %v, %v, %v, %v", sent, answer, q, cached)
		}
	})
}

func TestSelfRefusesALink(t *testing.T) {
	refuse := func(*linkpb.Hello) *linkpb.Welcome {
		return &linkpb.Welcome{Refusal: linkpb.Welcome_REFUSAL_NOT_LEADER, LeaderAddress: "b"}
	}
	withSelf(t, &handler{admit: refuse, link: func(DownConn) { t.Error("the link was served") }}, func(t *testing.T, s *Self) {
		if _, welcome, err := s.Dial(t.Context(), "any", hello()); !errors.Is(err, ErrRefused) || welcome.GetLeaderAddress() != "b" {
			t.Errorf("got %v, %v", welcome, err)
		}
	})
}

func TestSelfEndsALinkWithAnInvalidFrame(t *testing.T) {
	withSelf(t, &handler{}, func(t *testing.T, s *Self) {
		up := dialSelf(t, s)
		_ = up.Send([]*Up{{}})
		if _, err := up.Recv(); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

func TestSelfAskEndsWithItsContext(t *testing.T) {
	slowDisk := func(context.Context, *linkpb.Question) (*linkpb.Answer, error) {
		time.Sleep(time.Hour)
		return &linkpb.Answer{}, nil
	}
	withSelf(t, &handler{answer: slowDisk}, func(t *testing.T, s *Self) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := s.Ask(ctx, "any", question()); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestClosingSelfEndsEveryCall(t *testing.T) {
	endless := func(ctx context.Context, send func(*linkpb.SnapshotPart) error) error {
		err := send(&linkpb.SnapshotPart{Size: 7})
		<-ctx.Done()
		return errors.Join(err, ctx.Err())
	}
	withSelf(t, &handler{answer: hang, snapshot: endless}, func(t *testing.T, s *Self) {
		up, size := dialSelf(t, s), uint64(0)
		calls := []func() error{
			func() error { _, err := up.Recv(); return err },
			func() error { _, err := s.Ask(t.Context(), "any", question()); return err },
			func() error {
				return s.Snapshot(t.Context(), "any", &linkpb.SnapshotRequest{}, func(p *linkpb.SnapshotPart) error { size += p.Size; return nil })
			},
		}
		ended := make(chan error)
		for _, call := range calls {
			go func() { ended <- call() }()
		}
		synctest.Wait()
		s.Close()
		for range calls {
			if <-ended == nil {
				t.Error("a call has succeeded")
			}
		}
		calls = append(calls, func() error { _, _, err := s.Dial(t.Context(), "any", hello()); return err })
		for i, call := range calls {
			if err := call(); !errors.Is(err, ErrClosed) {
				t.Errorf("call %d after Close: %v", i, err)
			}
		}
		if size != 7 {
			t.Errorf("the snapshot's parts announced %d bytes", size)
		}
	})
}
