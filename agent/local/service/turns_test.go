package service

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/uds/limit"
)

// A list waits for its turn. If that does not come in time, the list is refused.
func TestListsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := limit.NewTurns()
		s := New(&standIn{}, Config{
			Identity:    func(context.Context) (string, bool) { return "uid:7", true },
			LeaderLists: turns, Log: slog.New(slog.DiscardHandler),
		})
		// This query is too long. So it gets its turn and is then refused, before it
		// reaches a leader.
		q := &api.ListRequest{Prefix: string(make([]byte, queryBytesMax))}
		for range 10 { // each gives its turn back
			if _, err := s.List(t.Context(), q); err == nil {
				t.Fatal("answered")
			} else if st, _ := infoOf(t, err); st.Code() != codes.InvalidArgument {
				t.Fatal(st)
			}
		}
		for range 2 {
			if _, err := turns.Take(t.Context(), "uid:8"); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		_, err := s.List(t.Context(), q)
		if _, info := infoOf(t, err); info.Reason != "CANCELLED" || info.Metadata["applied"] != "no" || time.Since(began) != readTimeout {
			t.Errorf("without a turn: %v after %v", info, time.Since(began))
		}
		// Its memory would be needed during the wait, so a much longer one is refused at once.
		began = time.Now()
		_, err = s.List(t.Context(), &api.ListRequest{Prefix: string(make([]byte, 2*queryBytesMax))})
		if _, info := infoOf(t, err); info.Reason != "INVALID" || time.Since(began) != 0 {
			t.Errorf("much too long: %v after %v", info, time.Since(began))
		}
	})
}

// crowdOfWatches begins more watches than can get their turn within readTimeout. A list takes a second.
func crowdOfWatches(t *testing.T, a *changing, s *API) (all []*told, ended chan error) {
	s.cfg.LeaderLists, s.cfg.Identity = limit.NewTurns(), func(context.Context) (string, bool) { return "uid:7", true }
	a.read = func(int) { sleep.For(a.link, time.Second) }
	all, ended = make([]*told, 60), make(chan error, 60)
	for i := range all {
		all[i] = &told{ctx: a.link}
		go func() { ended <- s.Watch(&api.WatchRequest{Prefix: "quiet/"}, all[i]) }()
	}
	synctest.Wait()
	return all, ended
}

// Neither an election nor the changes of a busy cluster disturb the watches that wait, and no list waits for them.
func TestWatchesWaitWhileThereIsALeader(t *testing.T) {
	watching(t, func(t *testing.T, a *changing, s *API) {
		all, ended := crowdOfWatches(t, a, s)
		began := time.Now()
		_, err := s.List(t.Context(), &api.ListRequest{})
		err = cmp.Or(err, s.Watch(&api.WatchRequest{History: true}, &told{ctx: t.Context(), history: true}))
		if err != nil || time.Since(began) > 6*time.Second {
			t.Errorf("a list and a history took %v: %v", time.Since(began), err)
		}
		a.cut.Store(true)
		time.Sleep(readTimeout - 2*time.Second)
		a.cut.Store(false)
		for range 10 {
			for range 1000 {
				a.take("busy")
				a.free("busy")
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)
		for _, w := range all {
			hears(t, w, "now")
		}
		if len(ended) > 0 {
			t.Error(<-ended)
		}
	})
}

func TestWaitingWatchesLearnOfAnOutage(t *testing.T) {
	watching(t, func(t *testing.T, a *changing, s *API) {
		all, ended := crowdOfWatches(t, a, s)
		a.cut.Store(true)
		a.client.LinkDown()
		time.Sleep(2*readTimeout + time.Second)
		if len(ended) < len(all) {
			t.Fatalf("%d of %d watches have ended", len(ended), len(all))
		}
		for range all {
			if _, info := infoOf(t, <-ended); info.Reason != "NO_LEADER" {
				t.Error(info)
			}
		}
	})
}

// Each list has three pages, and the leader keeps the changes of only 16 seconds.
func TestWatchFinishesItsListBeforeOthersBegin(t *testing.T) {
	watching(t, func(t *testing.T, a *changing, s *API) {
		a.take("quiet/1", "quiet/2", "quiet/3", "quiet/4", "quiet/5")
		var pid atomic.Int32 // each watch has a process of its own
		s.cfg.Caller = func(context.Context) audit.Caller { return audit.Caller{PID: pid.Add(1)} }
		all, _ := crowdOfWatches(t, a, s)
		for range 100 {
			for range 500 {
				a.take("busy")
				a.free("busy")
			}
			time.Sleep(time.Second)
		}
		for _, w := range all {
			hears(t, w, "+quiet/1@1 +quiet/2@2 +quiet/3@3 +quiet/4@4 +quiet/5@5 now")
		}
	})
}

func TestWatchOvertakesTheCrowdOfAnotherProcess(t *testing.T) {
	watching(t, func(t *testing.T, a *changing, s *API) {
		var pid atomic.Int32
		s.cfg.Caller = func(context.Context) audit.Caller { return audit.Caller{PID: pid.Load()} }
		crowdOfWatches(t, a, s)
		pid.Add(1)
		w, stop := s.watch(t, &api.WatchRequest{})
		time.Sleep(3 * time.Second)
		hears(t, w, "now")
		_ = stop()
	})
}
