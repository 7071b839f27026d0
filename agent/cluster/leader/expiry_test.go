package leader

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// said is the last line that was logged.
type said struct {
	level   slog.Level
	message string
}

// listener is a log handler that keeps the last line.
type listener struct {
	slog.Handler
	last *said
}

func (listener) Enabled(context.Context, slog.Level) bool { return true }

func (l listener) Handle(_ context.Context, r slog.Record) error {
	*l.last = said{r.Level, r.Message}
	return nil
}

// The end of an agent's session is logged at level Info. A plain hold or wait that
// runs out is normal, so it is logged at level Debug only.
func TestPlainHoldsRunOutInSilence(t *testing.T) {
	plain := fsm.SessionInfo{Plain: true, Lock: "l", Owner: "o", Holds: 1}
	ok := &command.Result{Code: command.Code_CODE_OK}
	for _, c := range []struct {
		name  string
		x     lease.Expired
		plain fsm.SessionInfo
		r     *command.Result
		err   error
		want  said
	}{
		{"a session", lease.Expired{Attachment: 1, Incarnation: 7}, fsm.SessionInfo{}, ok, nil, said{slog.LevelInfo, "session expired"}},
		{"a plain hold", lease.Expired{}, plain, ok, nil, said{slog.LevelDebug, "plain hold expired"}},
		{"a plain wait", lease.Expired{}, fsm.SessionInfo{Plain: true, Waits: 1}, ok, nil, said{slog.LevelDebug, "plain wait expired"}},
		{"renewed meanwhile", lease.Expired{}, plain, &command.Result{Code: command.Code_CODE_SUPERSEDED}, nil, said{}},
		{"not committed", lease.Expired{}, plain, nil, context.Canceled, said{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got said
			l := &Leader{log: slog.New(listener{slog.DiscardHandler, &got})}
			if l.logEnd(c.x, c.plain, c.r, c.err); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestExpiredHoldsAreCounted(t *testing.T) {
	for name, c := range map[string]struct {
		holds              int
		leaseOnExit, exits bool
		want               int64
	}{
		"its agent is down":           {holds: 2, want: 2},
		"more than one command frees": {holds: command.EndedMax + 1, want: command.EndedMax + 1},
		"it only waits":               {},
		"it exits":                    {holds: 2, exits: true},
		"lease on exit, and it exits": {holds: 2, leaseOnExit: true, exits: true},
		"lease on exit, and it lives": {holds: 2, leaseOnExit: true, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withTenants(t, func(t *testing.T, v *voter) {
				// At debug level, the leader looks up plain sessions too.
				v.leader.log = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelDebug}))
				v.apply(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
					Owner: "o", Lock: "plain", TtlNanos: uint64(20 * time.Second), Identity: "uid:1",
				}}})
				opening := v.host("h").opening(idOf("s"))
				open := opening.GetOpen()
				open.TtlNanos, open.LeaseOnExit, open.Process = uint64(10*time.Second), c.leaseOnExit, &command.Process{Id: 1, Pid: 4711}
				s := &session{id: idOf("s"), attachment: v.apply(opening).Attachment, seq: 1}
				v.apply(s.acquire("plain"))
				v.applyAll(c.holds, func(i int) *command.Command { return s.acquire(fmt.Sprint(i)) })
				if c.exits {
					v.apply(&command.Command{Session: opening.Session, Attachment: s.attachment, Kind: &command.Command_Leave{Leave: &command.Leave{Process: 1}}})
				}
				time.Sleep(time.Minute)
				if v.taken("0") || v.taken("plain") {
					t.Fatal("a lock has not expired")
				}
				if got := v.holdsExpired.Load(); got != c.want {
					t.Errorf("%d holds were counted, want %d", got, c.want)
				}
			})
		})
	}
}

// With this number, a restarted agent counts the holds that expired only for their application.
func TestResumeIsToldTheNumberOfHolds(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		host := v.host("h")
		s := host.open(idOf("s"))
		host.ok(s.acquire("x"))
		host.ok(s.acquire("y"))
		id := host.post(&command.Command{Session: s.id[:], Seq: s.seq + 1, Kind: &command.Command_Resume{Resume: &command.Resume{SecretHash: secretHash, Agent: host.agent()}}})
		if got := host.await(func(f *link.Down) bool { return f.GetProposed().GetId() == id }).GetProposed(); got.Holds != 2 {
			t.Errorf("got %v, want 2 holds", got)
		}
	})
}
