package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/internal/chore"
)

const (
	// watchdogFeeds is how often the agent reports to the watchdog within the
	// watchdog's interval: one late report must not cause a restart.
	watchdogFeeds = 3
	// statusInterval is how often the line in "systemctl status" may change.
	statusInterval = time.Second
)

// feedWatchdog reports to the watchdog, each time after every part of the agent that can
// hang has answered (agent.Agent.Progress). If a part hangs, the reports stop,
// and the service manager restarts the agent.
func (d *Daemon) feedWatchdog(ctx context.Context) error {
	if d.opt.Watchdog == 0 || d.opt.Notify == nil {
		<-ctx.Done()
		return nil
	}
	return feed(ctx, d.opt.Watchdog/watchdogFeeds, d.agent.Progress, func() { d.notify("WATCHDOG=1") }, func(err error) {
		d.log.Error("the agent hangs: not notifying systemd's watchdog", "error", err)
	})
}

// feed calls progress once per interval, and fed after each success. A call that
// takes longer than the interval has failed, and the next one begins.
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
	sessions, _, _ := d.agent.Sessions().Count()
	served := fmt.Sprintf("%d sessions", sessions)
	if sessions == 1 {
		served = "1 session"
	}
	return d.role() + ", " + served
}

// role describes this agent's part in the cluster, such as "follower of b".
func (d *Daemon) role() string {
	if d.agent.ClusterID() == "" {
		why := d.agent.Bootstrap().Status().Doing
		if why == "" {
			return "not in a cluster yet" // it has only just started
		}
		return "not in a cluster yet: " + why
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
