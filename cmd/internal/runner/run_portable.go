//go:build darwin || (linux && portable)

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// single is a run that consists of one process.
type single struct {
	*run
	interrupted bool // a signal has ended the wait, or SIGINT was forwarded
	toldToStop  bool // a termination signal was forwarded
	// cutBy is why the leftovers of a successful command were stopped or signalled, or nil.
	cutBy error
}

// Run waits for the lock, runs the command in a process group of its own, and releases the lock when
// that group is empty. If the lock is lost, it stops the group.
func Run(ctx context.Context, cfg Config) Outcome {
	r := &single{run: &run{cfg: cfg}}
	err := cfg.Validate()
	if err == nil {
		err = r.open()
	}
	if err != nil {
		return Outcome{Code: exitcode.Usage, Err: err}
	}
	defer r.close()
	console.SurviveLostOutput()
	signals := make(chan os.Signal, signalsMax)
	for _, s := range messages {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	var o Outcome
	o.Code, o.Err = r.work(ctx, signals)
	if cfg.Quiet > 1 || cfg.Quiet > 0 && errors.Is(o.Err, raftlock.ErrHeld) {
		o.Err = nil
	}
	if r.interrupted && (o.Code == exitcode.Signal+int(syscall.SIGINT) || r.cutBy != nil) {
		o.Signal = syscall.SIGINT // so that Ctrl-C ends the calling script
	}
	return o
}

// work acquires the lock, runs the command and releases the lock. It returns the exit status, and
// an error to print.
func (r *single) work(ctx context.Context, signals <-chan os.Signal) (code int, err error) {
	waiting, acquired := context.WithCancel(ctx)
	ended := make(chan syscall.Signal)
	go func() {
		s := awaitEnding(waiting, signals)
		acquired()
		ended <- s
	}()
	session, lock, err := r.acquire(waiting)
	FlushSignals()
	acquired()
	switch s := <-ended; {
	case s != 0:
		code, err, r.interrupted = exitcode.Signal+int(s), nil, true
	case err != nil:
		code, err = r.explainRefusal(err)
	default:
		code, err = r.hold(lock, signals)
	}
	if lock != nil {
		err = cmp.Or(err, r.releaseLock(ctx, session, lock, closingCause(err)))
	}
	return code, err
}

// awaitEnding returns the first signal that is meant to end the run, or 0 when ctx has ended and no signal is left.
func awaitEnding(ctx context.Context, signals <-chan os.Signal) syscall.Signal {
	for {
		select {
		case s := <-signals:
			if ends(s.(syscall.Signal)) {
				return s.(syscall.Signal)
			}
		case <-ctx.Done():
			if len(signals) == 0 {
				return 0
			}
		}
	}
}

// hold runs the command while the lock is held, and returns when its process group is empty.
func (r *single) hold(lock *raftlock.Lock, signals <-chan os.Signal) (int, error) {
	token, err := lock.Token()
	if err != nil || lock.Left() <= r.cfg.stopReserve() {
		return r.cfg.failureStatus(exitcode.Lost), fmt.Errorf("%w; the command was not started", cmp.Or(err, errNotRenewed))
	}
	g, code, err := startGroup(r.cfg.Command, r.cfg.environ(lock, token))
	if err != nil {
		return code, err
	}
	defer g.returnTerminal()
	r.executed = true
	cause := r.supervise(g, lock, signals)
	if cause == nil {
		return r.outcome(g)
	}
	byItself := g.ended
	if r.awaitsLeftovers(g) {
		r.cutBy = cause
	}
	r.printMessage("%q: %v; stopping process group %d", r.cfg.Lock, cause, g.id)
	grace := min(r.cfg.StopTimeout, lock.Left()-r.cfg.killMargin())
	g.terminate(r.cfg.SingleChild)
	killed := !g.emptiesWithin(grace)
	if killed {
		g.signal(syscall.SIGKILL)
	}
	switch {
	case killed && !g.emptiesWithin(killTimeout):
		return r.cfg.failureStatus(exitcode.Lost), fmt.Errorf("%w; process group %d still runs, without the lock", cause, g.id)
	case byItself:
		return r.outcome(g)
	}
	return r.cfg.failureStatus(exitcode.Lost), r.cfg.stoppedError(cause, killed)
}

// awaitsLeftovers reports whether the command has succeeded without being told to stop.
func (r *single) awaitsLeftovers(g *group) bool {
	return g.ended && exitCode(g.status) == 0 && !r.toldToStop
}

// outcome returns the exit status and the error of a run whose command has ended by itself.
func (r *single) outcome(g *group) (int, error) {
	if r.cutBy != nil {
		return r.cfg.failureStatus(exitcode.Lost), leftoversError(r.cutBy)
	}
	return exitCode(g.status), nil
}

// supervise forwards signals until the group is empty, or returns why it must be stopped.
func (r *single) supervise(g *group, lock *raftlock.Lock, signals <-chan os.Signal) error {
	began, lingerFrom, named := time.Now(), time.Now(), false
	for g.runs() {
		pause := min(checkInterval, r.cfg.killMargin()/2)
		if !g.ended {
			lingerFrom = time.Now()
		} else if !named {
			pause = exitPoll
		}
		since, awaited := time.Since(lingerFrom), r.awaitsLeftovers(g)
		switch overdue := r.cfg.leftoversOverdue(since, awaited); {
		case lock.Left() <= r.cfg.stopReserve():
			return errNotRenewed
		case r.cfg.Terms.AtMost > 0 && time.Since(began) >= r.cfg.Terms.AtMost:
			return errTooLong
		case g.ended && overdue != nil:
			return cmp.Or(r.cutBy, overdue)
		case awaited && since >= leftoversNamedAfter && !named:
			named = true
			r.nameLeftovers(fmt.Sprintf("pgrep -lg %d lists them", g.id))
		}
		select {
		case <-time.After(pause):
		case <-g.changes:
		case s := <-signals:
			if isUserSignal(s.(syscall.Signal)) && g.runs() && g.ended && exitCode(g.status) == 0 {
				continue // it was meant for the command, and would kill leftovers that do not handle it
			}
			r.interrupted = r.interrupted || s == syscall.SIGINT
			if ends(s.(syscall.Signal)) {
				if awaited {
					r.cutBy, lingerFrom = fmt.Errorf("%w (%v)", errInterrupted, s), time.Now()
				}
				r.toldToStop = true
			}
			g.forward(s.(syscall.Signal), r.cfg.SingleChild)
		case <-lock.Revoked():
			return fmt.Errorf("%w%s", errRevoked, whyText(lock.Wanted()))
		case <-lock.Lost():
			return errGone
		}
	}
	return nil
}
