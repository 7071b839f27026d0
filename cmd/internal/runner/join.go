//go:build linux && !portable

package runner

import (
	"context"
	"errors"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

var errNotJoined = errors.New("raftlock run could not register its second process with the agent within the TTL; look at raftlock status")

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
	client, err := cfg.newClient()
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

// awaitJoin waits until the runner has joined the session, enough of the lease is left to stop the command
// in time, and the runner has confirmed the start. After a pause this needs a renewal; with Try it does not
// wait for one. It returns 0 if the command may start, and otherwise the exit status.
func (h *heldRun) awaitJoin(pass string) (code int, err error) {
	if h.lastJoin.Pass == pass && h.lastJoin.Failure != "" { // the reason may have passed during the wait
		h.line.send(report{Pass: pass})
	}
	joined := h.lastJoin.Pass == pass && h.lastJoin.Failure == ""
	confirmed := false
	h.askRunner() // at once, to tell a suspended runner from one that cannot join
	for giveUp := clock() + h.cfg.TTL; ; {
		now := clock()
		mayWait := !h.cfg.Try && now < giveUp
		ready := joined && (!mayWait || now < h.stopAt()-h.cfg.killMargin())
		switch {
		case !h.lock.Valid():
			return exitcode.Lost, leaseEndedError{errNotRenewed}
		case !mayWait && now >= h.stopAt():
			return exitcode.Lost, errNotRenewed
		case ready && confirmed:
			return 0, nil
		case h.answerDue && now >= giveUp:
			return exitcode.NotAcquired, leaseEndedError{errRunnerSuspended}
		case !joined && now >= giveUp:
			return exitcode.NotAcquired, errNotJoined
		case ready:
			h.askRunner()
		}
		confirmed = false // an answer counts only while it is fresh
		select {
		case <-time.After(exitPoll):
		case o, alive := <-h.orders:
			if code := o.interruption(alive); code != 0 {
				return code, nil
			}
			if o.Pass == pass && o.Failure != "" && !joined && h.lock.Valid() {
				return exitcode.NotAcquired, errors.New(o.Failure)
			}
			if o.Confirmed {
				confirmed, h.answerDue = true, false
			}
			joined = joined || o.Pass == pass && o.Failure == ""
		}
	}
}
