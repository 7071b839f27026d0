//go:build linux && !portable

package runner

import (
	"context"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// inviteRunner asks the runner to join the session, and again after each resume. A restarted agent
// watches only processes that have connected to it. In a container it cannot see the others, so it could
// not prove that a killed run is gone, and the lock would last until its lease ends.
func (w *warden) inviteRunner(session *raftlock.Session, resumed <-chan struct{}) {
	go func() {
		for {
			w.line.send(report{Pass: session.Pass().Encode()})
			select {
			case <-resumed:
			case <-session.Done():
				return
			}
		}
	}()
}

// join adds the runner to the session, so that the lock stays held if the warden is killed. It
// then closes its stream, which would otherwise keep renewing the lease after the warden's death.
// The agent still tracks this process.
func join(ctx context.Context, cfg *Config, encoded string) order {
	failed := func(err error) order { return order{Pass: encoded, Failure: err.Error()} }
	pass, err := raftlock.ParsePass(encoded)
	if err != nil {
		return failed(err)
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(cfg.Socket), raftlock.WithTTL(cfg.TTL))
	if err != nil {
		return failed(err)
	}
	defer client.Close()
	member, err := client.Join(ctx, pass)
	if err != nil {
		return failed(err)
	}
	member.Close()
	return order{Pass: encoded}
}
