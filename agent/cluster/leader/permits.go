package leader

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/query"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/key"
)

// permitsWarningEvery is the least time between two warnings of comparePermits, for all locks together.
const permitsWarningEvery = time.Minute

// comparePermits warns if an applied request names another number of permits than one holder of its lock.
// Such a request is not refused, because a rolling deployment may change the number on purpose.
// It reads the state machine, so the caller must not hold Leader.mu.
func (l *Leader) comparePermits(c *command.Command, r *command.Result) {
	permits := command.TermsOf(c).GetPermits()
	if permits == 0 || r.Code != command.Code_CODE_OK && r.Code != command.Code_CODE_HELD {
		return
	}
	var token uint64 // stays 0 unless the request was granted
	if len(r.Standings) > 0 {
		token = r.Standings[0].Token
	}
	lock, session, _ := acquireOf(c)
	var attrs []any
	l.replica.Inspect(func(s *fsm.State) {
		view := s.Peek()
		holder, differs := view.OtherPermits(lock, permits, token)
		if differs && l.permitsWarnings.Allow("") {
			attrs = []any{key.Lock, lock}
			attrs = append(attrs, requesterOf(c, session, view).attrs("")...)
			attrs = append(attrs, permitHolder(holder, view).attrs("holder_")...)
		}
	})
	if attrs != nil {
		l.log.Warn("callers disagree on the number of permits: the highest number limits the holders", attrs...)
	}
}

// permitCaller is one side of a disagreement on permits.
type permitCaller struct {
	permits uint32
	user    string
	owner   string // only for a plain lock
	pid     int32  // 0: unknown
}

func requesterOf(c *command.Command, session fsm.ID, view *fsm.View) permitCaller {
	permits := command.TermsOf(c).GetPermits()
	if p := command.PlainAcquireOf(c); p != nil {
		return permitCaller{permits: permits, user: p.Identity, owner: p.Owner}
	}
	s, _ := view.Session(session)
	who := permitCaller{permits: permits, user: s.Identity}
	if len(s.Processes) > 0 {
		who.pid = s.Processes[0].PID
	}
	return who
}

func permitHolder(info fsm.LockInfo, view *fsm.View) permitCaller {
	who := permitCaller{permits: view.Permits(info.Lock, info.Holder), user: cmp.Or(info.Identity, view.User(info.Holder))}
	if info.Holder.Owner != who.user {
		who.owner = info.Holder.Owner
	}
	who.pid, _ = query.ProcessOf(info, view)
	return who
}

// attrs returns what is known of the caller as attributes of a log line, with prefix before each key.
func (c permitCaller) attrs(prefix string) []any {
	attrs := []any{slog.Int(prefix+"permits", int(c.permits)), slog.String(prefix+"user", c.user)}
	if c.owner != "" {
		attrs = append(attrs, slog.String(prefix+key.Owner, c.owner))
	}
	if c.pid != 0 {
		attrs = append(attrs, slog.Int(prefix+"pid", int(c.pid)))
	}
	return attrs
}
