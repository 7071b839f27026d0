package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// follower answers the leader's confirm rounds. It reads its term at once, and its answer takes a round trip.
type follower struct {
	roundTrip time.Duration
	term      atomic.Uint64
}

func (f *follower) AskTerm(ctx context.Context, _ consensus.ServerID, _ string) (uint64, error) {
	term := f.term.Load()
	select {
	case <-time.After(f.roundTrip):
		return term, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (f *follower) AskVoter(context.Context, consensus.ServerID, string, *consensus.Candidate) (consensus.Voter, error) {
	return consensus.Voter{}, errors.ErrUnsupported
}

// withFollower runs test on virtual time, with two voters. A confirm round takes roundTrip.
func withFollower(t *testing.T, roundTrip time.Duration, test func(*testing.T, *voter, *follower)) {
	synctest.Test(t, func(t *testing.T) {
		v, f := newVoter(t), &follower{roundTrip: roundTrip}
		v.cfg.Asker = f
		leadership := v.start().leadership
		defer time.Sleep(time.Second) // for the pause between far rounds
		defer v.stop()
		f.term.Store(leadership.Term())

		cfg := newVoter(t).cfg
		cfg.ServerID, cfg.Address, cfg.Transport, cfg.Asker = "f", "f:1", v.net.Listen("f:1"), f
		node, err := consensus.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		members, err := leadership.Configuration(t.Context())
		if err == nil {
			err = members.AddVoter(t.Context(), "f", "f:1")
		}
		if err != nil {
			t.Fatal(err)
		}
		test(t, v, f)
	})
}

// timedLink notes when each read is answered.
type timedLink struct {
	*sidecar
	answeredAt sync.Map // by id
}

func (l *timedLink) Send(frames []*link.Down) error {
	for _, f := range frames {
		l.answeredAt.Store(f.GetQuery().GetId(), time.Now())
	}
	return l.sidecar.Send(frames)
}

func TestReadWaitsForTheRunningRoundAndItsOwn(t *testing.T) {
	for _, round := range []time.Duration{2 * time.Millisecond, 30 * time.Millisecond} {
		withFollower(t, round, func(t *testing.T, v *voter, _ *follower) {
			other := v.host("other")
			host := &timedLink{sidecar: &sidecar{t: t, up: make(chan []*link.Up), closed: make(chan struct{})}}
			go v.leader.Serve(&linkpb.Hello{Agent: "h", Incarnation: 9, Link: 1}, host)
			arrivedAt := map[uint64]time.Time{}
			for i := range 200 {
				other.postQuery(get("x")) // so that a round is always running
				time.Sleep(round * 3 / 17)
				q := get("x")
				q.Upkeep = i%3 == 0
				arrivedAt[host.postQuery(q)] = time.Now()
			}
			var longest time.Duration
			for id, arrived := range arrivedAt {
				a := host.answer(id)
				if !a.GetOk() {
					t.Fatalf("read %d has failed: %v", id, a)
				}
				answered, _ := host.answeredAt.Load(id)
				took := answered.(time.Time).Sub(arrived)
				if took < round {
					t.Fatalf("read %d took %v, so its round of %v began before it arrived", id, took, round)
				}
				longest = max(longest, took)
			}
			t.Logf("with rounds of %v, the slowest read took %v", round, longest)
			if longest > 2*round {
				t.Error("that is more than two rounds")
			}
		})
	}
}

// The follower votes for a successor while its answer to the first read's round is on its way.
func TestReadIsNotAnsweredByAnEarlierRound(t *testing.T) {
	withFollower(t, 4*time.Millisecond, func(t *testing.T, v *voter, f *follower) {
		host := v.host("h")
		before := host.postQuery(get("x"))
		time.Sleep(time.Millisecond)
		f.term.Add(1)
		after := host.postQuery(get("x"))
		if a := host.answer(before); !a.GetOk() {
			t.Errorf("the read from before the election has failed: %v", a)
		}
		if a := host.answer(after); a == nil || a.Ok {
			t.Errorf("the read from after the election was not refused: %v", a)
		}
	})
}

// A round that has ended proves nothing for later reads, however soon they come, and whatever else their message has.
func TestDeposedLeaderRefusesEveryRead(t *testing.T) {
	const round = 4 * time.Millisecond
	beat := &link.Up{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: 1}}}
	for _, before := range [][]*link.Up{nil, {beat}} {
		withFollower(t, round, func(t *testing.T, v *voter, f *follower) {
			host := v.host("h")
			var ids []uint64
			var last uint64
			post := func() {
				message := slices.Clone(before)
				for i, q := range []*linkpb.Query{get("x"), get("x"), get("x"), get("x"), list("")} {
					last++
					q.Id, q.Upkeep = last, i == 2 || i == 3
					ids, message = append(ids, q.Id), append(message, &link.Up{Frame: &linkpb.Up_Query{Query: q}})
				}
				host.up <- message
			}
			post()
			time.Sleep(2 * round)
			if got := len(host.frames(func(f *link.Down) bool { return f.GetQuery().GetOk() })); got != 5 {
				t.Fatalf("before the election, %d of 5 reads have succeeded", got)
			}
			f.term.Add(1)
			ids = nil
			for pause := round / 4; pause < time.Second; pause *= 2 {
				post()
				time.Sleep(pause)
			}
			for _, id := range ids {
				if a := host.answer(id); a == nil || a.Ok {
					t.Errorf("read %d came after the election, and was not refused: %v", id, a)
				}
			}
		})
	}
}

// The leader takes its view of the state when the round has ended. An earlier view could be older than a read that joins the round.
func TestReadTakesItsViewAfterItsRound(t *testing.T) {
	const round = 200 * time.Millisecond
	withFollower(t, round, func(t *testing.T, v *voter, _ *follower) {
		host := v.host("h")
		for _, lock := range []string{"first", "second"} {
			id, began := host.postQuery(get(lock)), time.Now()
			time.Sleep(time.Millisecond)
			v.apply(&command.Command{Kind: &command.Command_PlainAcquire{
				PlainAcquire: &command.PlainAcquire{Lock: lock, Owner: "o", TtlNanos: uint64(time.Hour), Identity: "u"}}})
			if took := time.Since(began); took >= round {
				t.Fatalf("the commit took %v, which is longer than the round", took)
			}
			if a := host.answer(id); len(a.GetLocks()) != 1 {
				t.Errorf("%s was taken during the read's round, but the answer is %v", lock, a)
			}
		}
	})
}

// Both reads arrive during another link's round, and share the next.
func TestReadSeesWhatWasCommittedBeforeItArrived(t *testing.T) {
	const round = 200 * time.Millisecond
	withFollower(t, round, func(t *testing.T, v *voter, _ *follower) {
		host := v.host("h")
		v.host("other").postQuery(get("x"))
		reads, began := map[string]uint64{}, time.Now()
		for i := range 2 {
			time.Sleep(time.Millisecond)
			lock := fmt.Sprint("lock", i)
			v.apply(&command.Command{Kind: &command.Command_PlainAcquire{
				PlainAcquire: &command.PlainAcquire{Lock: lock, Owner: "o", TtlNanos: uint64(time.Hour), Identity: "u"}}})
			reads[lock] = host.postQuery(get(lock))
		}
		if took := time.Since(began); took >= round {
			t.Fatalf("the commits took %v, so the reads share no round", took)
		}
		for lock, id := range reads {
			if a := host.answer(id); len(a.GetLocks()) != 1 {
				t.Errorf("%s was taken before its read arrived, but the answer is %v", lock, a)
			}
		}
	})
}

func TestReadsOfOneMessageShareARound(t *testing.T) {
	const round = 2 * time.Millisecond
	withFollower(t, round, func(t *testing.T, v *voter, _ *follower) {
		host := v.host("h")
		message := slices.Repeat([]*link.Up{{Frame: &linkpb.Up_Query{Query: get("x")}}}, readsMax)
		for sent := readsMax; sent <= 20*readsMax; sent += readsMax {
			host.up <- message
			time.Sleep(round)
			if got := len(host.frames(func(f *link.Down) bool { return f.GetQuery().GetOk() })); got != sent {
				t.Fatalf("after one round, %d of %d reads are answered", got, sent)
			}
		}
	})
}
