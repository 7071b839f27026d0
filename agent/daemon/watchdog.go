package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding/report"
)

const (
	// watchdogFeeds is the number of pings per watchdog interval, so that one late ping does not
	// cause a restart.
	watchdogFeeds = 3
	// statusInterval is how often the line in "systemctl status" may change.
	statusInterval = time.Second
)

// feedWatchdog pings systemd's watchdog after each successful agent.Agent.Progress probe. If a
// component hangs, the pings stop, and systemd restarts the agent.
func (d *Daemon) feedWatchdog(ctx context.Context) error {
	if d.opt.Watchdog == 0 || d.opt.Notify == nil {
		<-ctx.Done()
		return nil
	}
	return feed(ctx, d.opt.Watchdog/watchdogFeeds, d.local.Progress, func() { d.notify("WATCHDOG=1") }, func(err error) {
		d.log.Error("the agent hangs: not notifying systemd's watchdog", "error", err)
	})
}

// feed calls progress once per interval, with the interval as its timeout. It then calls fed on
// success, or failed on an error.
func feed(ctx context.Context, every time.Duration, progress func(context.Context) error, fed func(), failed func(error)) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		asked, cancel := context.WithTimeout(ctx, every)
		err := progress(asked)
		cancel()
		switch {
		case err == nil:
			fed()
		case ctx.Err() == nil:
			failed(err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// updateStatus keeps the line in "systemctl status" up to date.
func (d *Daemon) updateStatus(ctx context.Context) error {
	if d.opt.Notify == nil {
		<-ctx.Done()
		return nil
	}
	last := ""
	for {
		if now := d.statusLine(); now != last {
			d.notify("STATUS=" + now)
			last = now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(statusInterval):
		}
	}
}

// statusLine describes the agent in one line, such as "follower of b, 3 sessions".
func (d *Daemon) statusLine() string {
	sessions, _, _ := d.local.Sessions().Count()
	served := fmt.Sprintf("%d sessions", sessions)
	if sessions == 1 {
		served = "1 session"
	}
	return d.role() + ", " + served
}

// role describes this agent's part in the cluster, such as "follower of b".
func (d *Daemon) role() string {
	if d.agent == nil {
		return "tenant's sidecar " + d.local.Name() + ": " + cmp.Or(report.Doing(d.local.Problems()), reasons.Name(d.local.Reach()))
	}
	if d.agent.ClusterID() == "" {
		return strings.TrimSuffix("not in a cluster yet: "+d.agent.Bootstrap().Status().Doing.GetText(), ": ")
	}
	if d.agent.Leading() {
		return "leader"
	}
	role := "forwarder"
	if d.agent.Node() != nil {
		role = "follower"
	}
	id, _, _, linked := d.agent.LeaderLink()
	if !linked {
		return role + " without a leader"
	}
	return role + " of " + d.nameOf(id)
}

// nameOf returns the name of the agent with a server id, or the id itself if gossip
// does not know the agent.
func (d *Daemon) nameOf(serverID string) string {
	for _, m := range d.pool.All() {
		if m.ServerID == serverID {
			return m.Name
		}
	}
	return serverID
}

// notify sends a state to the service manager, and logs a failure.
func (d *Daemon) notify(state string) {
	if d.opt.Notify == nil {
		return
	}
	if err := d.opt.Notify(state); err != nil {
		d.log.Warn("the service manager could not be notified", "state", state, slog.Any("error", err))
	}
}
