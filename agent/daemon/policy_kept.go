package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/uds"
)

// keptRetry is the pause after a failed attempt to read the kept locks.
const keptRetry = 2 * time.Second

// refusedChange says that the quota "kept" has refused to give a hold a minimum time.
type refusedChange struct {
	peer *uds.Peer
	lock string
}

// followKept compares the counts of the quota "kept" with the cluster, until ctx ends. Kept locks outlive
// agents and policies, so it reads them at the start and for each new policy. It also looks for
// force-released ones after a refused change, which does not wait for that as an acquire does.
func (d *Daemon) followKept(ctx context.Context) error {
	changed, due := d.rules.Changed(), time.After(0)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			changed, due = d.rules.Changed(), time.After(0)
		case <-due:
			if err := d.adoptKept(ctx); err != nil {
				d.log.Debug("cannot read the kept locks for their quota yet", key.Error, err)
				due = time.After(keptRetry)
			}
		case c := <-d.rules.refusedChanges:
			d.api.ForgetGone(context.WithValue(ctx, onBehalfOf{}, c.peer), c.lock)
		}
	}
}

func (d *Daemon) adoptKept(ctx context.Context) error {
	if !d.rules.Current().LimitsKept() {
		return nil
	}
	locks, err := d.api.KeptLocks(ctx)
	for _, l := range locks {
		if user, ok := callerNamed(l.User); ok {
			d.rules.Counts.AdoptMinimum(user, l.Minimum, d.rules.clock()+l.Left)
		}
	}
	return err
}

// callerNamed returns the user with an identity such as "uid:1000".
func callerNamed(identity string) (c policy.Caller, ok bool) {
	if identity == httpIdentity {
		return policy.Caller{TCP: true}, true
	}
	_, err := fmt.Sscanf(identity, "uid:%d", &c.UID)
	return c, err == nil
}
