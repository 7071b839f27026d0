package leader

import (
	"context"
	"log/slog"
	"testing"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/lease"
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
