package sim

import (
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent/local/service"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// plainAPI returns the API that a member's application socket serves, for callers without
// sessions.
func (c *Cluster) plainAPI(m *Member) *service.API {
	return service.New(m.Agent(), service.Config{
		Clock: m.Host.Clock(), Wall: time.Now, Rand: rand.Reader,
		Identity: func(context.Context) (string, bool) { return "uid:1000", true },
		Seen:     func() []service.Seen { return nil },
		Log:      slog.New(slog.DiscardHandler),
	})
}

// watcher follows the changes of some locks. As the SDK does, it goes on where it was if the
// connection breaks. It can go on at any agent.
type watcher struct {
	c      *Cluster
	prefix string
	after  *api.Position // nil until the initial state has been received
}

// follow watches through m's agent until ctx ends or the agent does.
func (w *watcher) follow(ctx context.Context, m *Member) {
	if m.Agent() == nil || !m.Host.Up() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.Host.Context(), cancel)()
	if w.after == nil {
		w.c.Checks.tell(heardChanges{watcher: w, prefix: w.prefix, began: true})
	}
	_ = w.c.plainAPI(m).Watch(&api.WatchRequest{Prefix: w.prefix, After: w.after}, watchStream{w: w, ctx: ctx})
}

// watchStream is the agent's end of the stream to a watcher.
type watchStream struct {
	grpc.ServerStream
	w   *watcher
	ctx context.Context
}

func (s watchStream) Context() context.Context { return s.ctx }

func (s watchStream) Send(r *api.WatchResponse) error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	w := s.w
	w.c.Checks.tell(heardChanges{watcher: w, prefix: w.prefix, response: r})
	if r.Missed {
		w.c.Checks.count("watchers that missed changes")
		w.after = nil
	}
	for _, x := range r.Changes {
		w.c.Checks.count("changes told")
		if x.Position != nil && w.after != nil {
			w.after = x.Position
		}
	}
	if r.Position != nil {
		w.after = r.Position
	}
	return nil
}

// watch follows the locks that are taken in every way, at one agent after another, until ctx
// ends.
func (s *Schedule) watch(ctx context.Context) {
	rng, w := s.c.W.Rand("watcher"), &watcher{c: s.c, prefix: mixedPrefix}
	for ctx.Err() == nil {
		some, cancel := context.WithTimeout(ctx, time.Duration(rng.Int64N(int64(20*time.Second))))
		w.follow(some, s.c.pick(rng, s.c.present()))
		cancel()
		time.Sleep(100 * time.Millisecond)
	}
}
