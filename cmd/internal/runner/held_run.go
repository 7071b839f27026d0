//go:build linux && !portable

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// silenceMax is how long a lock may go without renewal before the user is warned. Most restarts and
// elections take less time.
const silenceMax = 5 * time.Second

// daemonsAfter is how long the lock is kept after the command exits, if only daemons are left. The
// delay lets the runner report a signal that may have ended the command; after a signal, the daemons
// are stopped too.
const daemonsAfter = 100 * time.Millisecond

// lastAnswerTimeout limits the wait for the runner's answer when the job is gone. A suspended runner gives none.
const lastAnswerTimeout = time.Second

// never is a time that the clock does not reach.
const never = time.Duration(math.MaxInt64)

var (
	errWardenLate = errors.New("the lock was not renewed in time, because raftlock run was paused or the host too busy, " +
		"or because the job or the host was short of memory")
	errNoRunner   = errors.New("raftlock run was killed")
	errUnkillable = errors.New("some of the command's processes still run, because they hang in the kernel or belong to another user")
)

func unkillableError(left []descendant) error {
	return fmt.Errorf("%w (%s)", errUnkillable, idsOf(left))
}

// heldRun is one held lock and its job. Only the goroutine that runs warden.hold uses it.
//
// Two things advance independently. The command runs, ends (endedAt), and may leave processes behind.
// The job is left alone, gets SIGTERM (killAt is set), and gets SIGKILL (killed).
type heldRun struct {
	*warden
	lock *raftlock.Lock
	job  *job

	endAt   time.Duration // when --hold-at-most expires
	killAt  time.Duration // when the job gets SIGKILL; never, until it has got SIGTERM
	alarmAt time.Duration // when the runner kills the job
	endedAt time.Duration // when the command's own process ended, or never
	// lingerFrom is endedAt, or when a signal ended the wait for leftovers.
	lingerFrom time.Duration

	stopTook     time.Duration // how long stop needed to signal the job
	starvedUntil time.Duration // until when this process counts as short of CPU time

	lateSignals []syscall.Signal // the user signals that the runner got during the wait for leftovers

	// Why and how the job is ended.
	cause        error // why the command was stopped; nil if it was not
	leftoversCut bool  // cause has stopped awaited leftovers, and not the command
	endDaemons   bool  // the job was stopped or interrupted, so its daemons must end too
	othersDue    bool  // stop signalled only the command; the others get SIGTERM when it exits
	gone         bool  // the lock is lost, and may have another holder already
	killed       bool  // the job has got SIGKILL

	// What the runner has reported.
	interruptedBy syscall.Signal // the last termination signal that the runner got
	interruptedAt time.Duration  // when it did
	endForwarded  bool           // a termination signal was passed on
	endConfirmed  bool           // the runner has reported all signals from before the command's end

	// What the user was told, so that no message is repeated.
	leftoversNamed     bool // which leftovers keep the lock
	unkillableReported bool // that killed processes do not end
	warned             bool // that renewals fail; the warning may still be pending

	cancelWarning context.CancelFunc // cancels that warning, if it is not printed yet
}

// hold runs the command while the lock is held, and returns when the job is gone.
func (w *warden) hold(session *raftlock.Session, lock *raftlock.Lock) (int, error) {
	h := &heldRun{warden: w, lock: lock, endAt: never, killAt: never, endedAt: never, lingerFrom: never, cancelWarning: func() {}}
	exits := catch(syscall.SIGCHLD)
	defer w.setAlarm(0)
	code, err := h.start(session)
	if h.job != nil {
		w.executed = true
		code, err = h.outcome(h.supervise(exits))
	}
	if err != nil && code != exitcode.NotFound && code != exitcode.NotRunnable {
		code = w.cfg.failureStatus(code)
	}
	return code, err
}

// start starts the job. If a signal or an error comes first, it leaves h.job nil and returns the exit status.
func (h *heldRun) start(session *raftlock.Session) (code int, err error) {
	const notStarted = "%w; the command was not started"
	if code, err := h.awaitJoin(session.Pass().Encode()); err != nil {
		return code, fmt.Errorf(notStarted, err)
	} else if code != 0 {
		return code, nil
	}
	token, err := h.lock.Token()
	if err != nil {
		return exitcode.Lost, fmt.Errorf(notStarted, leaseEndedError{err})
	}
	catch(suspending...) // from here on, Ctrl-Z must not suspend the warden
	if signal.Stop(h.early); len(h.early) > 0 {
		return exitcode.Signal + int((<-h.early).(syscall.Signal)), nil
	}
	h.endAt = h.cfg.Terms.end(clock()) // not from the grant: a suspended run may have used up that time
	h.moveAlarm()
	h.line.send(report{Starting: true})
	h.job, code, err = startJob(&h.cfg, h.cfg.environ(h.lock, token), h.runner, h.killDue)
	return code, err
}

// supervise monitors the lock and the job until the job is gone. exits receives SIGCHLD.
func (h *heldRun) supervise(exits <-chan os.Signal) error {
	defer func() { h.cancelWarning() }()
	asked, revoked, lost, orders := h.lock.Asked(), h.lock.Revoked(), h.lock.Lost(), h.orders
	for {
		if clock() >= h.alarmAt { // the runner may have begun to kill the job
			h.stop(errWardenLate, clock())
		}
		h.moveAlarm()
		if !h.job.reap() || h.job.ended && h.leftoversGone() {
			h.awaitLastSignals()
			return nil
		}
		pause, err := h.checkTimes()
		if err != nil {
			return err
		}
		due := clock() + pause
		select {
		case <-time.After(pause):
			if now := clock(); now-due > starvedAfter(h.alarmAt-now) {
				h.starvedUntil = now + starvedFor
			}
		case <-exits:
		case o, alive := <-orders:
			if !alive {
				orders, h.endDaemons = nil, true
				h.cause, h.killAt = cmp.Or(h.cause, errNoRunner), min(h.killAt, clock())
			}
			h.obey(o)
		case <-asked:
			asked = nil
			by := h.lock.Wanted()
			h.printMessage("%q: %q asks for the lock%s; the command goes on", h.cfg.Lock, cmp.Or(by.By, "somebody"), whyText(by))
		case <-revoked:
			revoked = nil
			// A revoked lock cannot be renewed, so its current deadline is final.
			h.stop(fmt.Errorf("%w%s", errRevoked, whyText(h.lock.Wanted())), h.lastKill())
		case <-lost:
			lost, h.gone = nil, true
			h.stop(errGone, clock())
		}
	}
}

// obey handles a signal that the runner reports or forwards.
func (h *heldRun) obey(o order) {
	if o.Confirmed {
		h.endConfirmed = true
	}
	late := slices.Contains(messages, o.Arrived) && h.cameAfterCommand(o.Arrived)
	if ends(o.Arrived) {
		if late && h.awaitsLeftovers() {
			h.cutLeftovers(fmt.Errorf("%w (%v)", errInterrupted, o.Arrived))
			h.lingerFrom = clock()
		}
		h.interruptedBy, h.interruptedAt = o.Arrived, clock()
	}
	if isUserSignal(o.Arrived) && late && !slices.Contains(h.lateSignals, o.Arrived) {
		h.lateSignals = append(h.lateSignals, o.Arrived)
	}
	if isUserSignal(o.Forward) && h.job.succeeded() {
		return // it was meant for the command, and would kill leftovers that do not handle it
	}
	if ends(o.Forward) {
		if !o.SentToGroup && !h.endForwarded && h.job.succeeded() && h.cause == nil {
			h.cutLeftovers(fmt.Errorf("%w (%v)", errInterrupted, o.Forward)) // the command ended before it got the signal
		}
		h.endForwarded = true
	}
	if ends(o.Forward) && !o.SentToGroup && !h.cfg.SingleChild {
		defer h.holdPipes(h.job.inGroup)()
	}
	if o.Forward != 0 {
		h.job.forward(o.Forward, o.SentToGroup, h.cfg.SingleChild, h.interruptedAt)
	}
}

// cameAfterCommand reports whether a signal that the runner has just reported is one for the leftovers. Until the
// runner has confirmed the command's end, that is known only if the signal would have killed the command.
func (h *heldRun) cameAfterCommand(s syscall.Signal) bool {
	h.job.reap()
	return h.endConfirmed || h.job.hadLeftovers && !h.job.handlers.has(s)
}

// checkTimes warns, stops or kills the job if that is due, and returns the time until the next check.
func (h *heldRun) checkTimes() (time.Duration, error) {
	now, stopAt := clock(), h.stopAt()
	h.warn(now, stopAt)
	if h.killAt == never {
		switch {
		case now >= stopAt:
			h.stop(errNotRenewed, stopAt+h.cfg.StopTimeout)
		case now >= h.endAt:
			h.stop(errTooLong, now+h.cfg.StopTimeout)
		case now-h.lingerFrom >= daemonsAfter:
			h.checkLeftovers(now)
		}
	}
	if now >= h.killAt {
		left := h.kill()
		h.moveAlarm()
		if late := now >= h.killAt+killTimeout; late && !h.lock.Valid() {
			return 0, fmt.Errorf("%w; they run without the lock", unkillableError(left))
		} else if late && !h.unkillableReported {
			h.unkillableReported = true
			h.printMessage("%q: %v; the lock is kept", h.cfg.Lock, unkillableError(left))
		}
		if h.unkillableReported {
			return checkInterval, nil
		}
		return exitPoll, nil
	}
	next := h.killAt
	if next == never {
		next = min(stopAt, h.endAt)
	}
	if now-h.endedAt >= 0 && now-h.endedAt < daemonsAfter {
		next = min(next, h.endedAt+daemonsAfter)
	}
	// Check at least every TTL/9, so that the runner's watchdog timer is reset well before it
	// fires.
	return min(max(next-now, 0), checkInterval, h.cfg.TTL/9), nil
}

// awaitsLeftovers reports whether the command has succeeded without being told to stop.
func (h *heldRun) awaitsLeftovers() bool {
	return h.job.succeeded() && h.cause == nil && h.interruptedBy == 0
}

// cutLeftovers makes the run fail, although its command has succeeded.
func (h *heldRun) cutLeftovers(cause error) { h.cause, h.leftoversCut = cause, true }

// checkLeftovers names or stops the leftovers if that is due.
func (h *heldRun) checkLeftovers(now time.Duration) {
	since, awaited := now-h.lingerFrom, h.awaitsLeftovers()
	if err := h.cfg.leftoversOverdue(since, awaited); err != nil {
		h.stop(cmp.Or(h.cause, err), now+h.cfg.StopTimeout)
	} else if awaited && since >= leftoversNamedAfter && !h.leftoversNamed {
		if left := h.job.choose(h.mustEnd); len(left) > 0 {
			h.leftoversNamed = true
			h.nameLeftovers(namesOf(left))
		}
	}
}

// askForSignals makes the runner report the signals that it has got, and then answer. It does not block.
func (h *heldRun) askForSignals() { go h.line.send(report{Confirm: true}) }

// awaitLastSignals finds out whether a signal to the whole process group has ended the awaited leftovers. They
// can be gone before the runner has reported it.
func (h *heldRun) awaitLastSignals() {
	if !h.job.hadLeftovers || !h.awaitsLeftovers() {
		return
	}
	h.setAlarm(0)
	// The answer to the question of leftoversGone can be older than the signal, so another must follow.
	earlier := h.endedAt != never && !h.endConfirmed
	if !earlier {
		h.askForSignals()
	}
	for timeout := time.After(lastAnswerTimeout); h.awaitsLeftovers(); {
		select {
		case o, alive := <-h.orders:
			if !alive || o.Confirmed && !earlier {
				return
			}
			if o.Confirmed {
				earlier = false
				h.askForSignals()
			}
			h.obey(order{Arrived: o.Arrived, Confirmed: o.Confirmed})
		case <-timeout:
			return
		}
	}
}

// warn prints an early warning that renewals are failing and that the command will be stopped. It
// warns once per outage.
func (h *heldRun) warn(now, stopAt time.Duration) {
	renewed := h.lock.Deadline() - h.cfg.TTL/100*98
	switch silent := now-renewed > silenceMax; {
	case !silent || h.cause != nil || h.job.ended && !h.leftoversNamed:
		h.warned = false
		h.cancelWarning()
	case !h.warned && now < stopAt:
		h.warned = true
		ctx, cancel := context.WithCancel(context.Background())
		h.cancelWarning = cancel
		h.background.Go(func() {
			what := cmp.Or(h.waiting().obstacle(ctx), "the agent reaches no leader, or is stalled") // obstacle has its own timeout
			if ctx.Err() != nil {
				return
			}
			h.printMessage("%q: the lock has not been renewed for %v: %s; the command is stopped in %v if this continues",
				h.cfg.Lock, silenceMax, what, (stopAt - now).Round(time.Second))
		})
	}
}

// stopAt returns when the command must get SIGTERM if the lock is not renewed.
func (h *heldRun) stopAt() time.Duration {
	return h.lock.Deadline() - h.cfg.stopReserve()
}

// lastKill returns the latest time at which the job is killed. It is before the lock's
// current deadline.
func (h *heldRun) lastKill() time.Duration { return h.lock.Deadline() - h.cfg.killMargin() }

// killDue returns when the job gets SIGKILL, unless the lock is renewed.
func (h *heldRun) killDue() time.Duration { return min(h.killAt, h.lastKill()) }

// moveAlarm resets the watchdog timer that makes the runner kill the job. The timer fires after the
// warden's own SIGKILL is due, but before the holder deadline.
func (h *heldRun) moveAlarm() {
	at := h.lastKill() + h.cfg.killMargin()/2
	if h.killed { // SIGKILL was sent; leave time for the job to exit
		at = max(at, clock()+killTimeout)
	}
	if at > h.alarmAt {
		h.alarmAt = at
		h.setAlarm(at)
	}
}

// stop sends SIGTERM to the job, or with SingleChild to the command, and schedules SIGKILL for killAt. A
// repeated call keeps the first cause, and can only bring the SIGKILL forward.
func (h *heldRun) stop(cause error, killAt time.Duration) {
	told := h.killAt != never
	h.killAt = min(h.killAt, killAt, max(h.lastKill(), clock()))
	if told {
		return
	}
	if !h.job.ended {
		h.cause, h.endDaemons = cause, true
		clear(h.job.terminated) // a SIGTERM that was forwarded earlier has not ended the command
	}
	began := clock()
	var left []descendant
	if h.cfg.SingleChild && !h.job.ended {
		h.job.terminateCommand()
		h.othersDue = true
	} else {
		left = h.terminate(h.mustEnd)
	}
	h.stopTook = clock() - began
	if h.awaitsLeftovers() && len(left) > 0 {
		h.cutLeftovers(cause)
	}
	switch {
	case h.job.ended && len(left) > 0:
		h.printMessage("%q: %v; stopping the processes that the command left running (%s); check for unfinished work, and make the command wait for them, or to let them go on without the lock, "+startDetached,
			h.cfg.Lock, cause, idsOf(left))
	case !h.job.ended && cause != errTooLong: // --hold-at-most is reported once, at the end
		h.printMessage("%q: %v; stopping the command", h.cfg.Lock, cause)
	}
}

// holdPipes holds the job's pipes for a signal that asks it to end. It takes little of the time that the job
// has until SIGKILL.
func (h *heldRun) holdPipes(chosen func(descendant) bool) (release func()) {
	now := clock()
	if !h.mayHoldPipes() {
		return func() {}
	}
	return h.job.holdPipes(chosen, now+min(pipeTime(h.alarmAt-now), max((h.killAt-now)/4, pipeTimeUrgent)))
}

// mayHoldPipes is false after the first SIGKILL, while this process is starved, and if a daemon lives on. The
// daemon could keep a pipe locked for ever, and this process cannot exit while it opens that pipe.
func (h *heldRun) mayHoldPipes() bool {
	if h.killed || clock() < h.starvedUntil {
		return false
	}
	livesOn := func(d descendant) bool { return !h.mustEnd(d) }
	return !h.job.ended || h.endDaemons || !slices.ContainsFunc(h.job.members(clock()), livesOn)
}

// terminate sends SIGTERM to the chosen processes that have not had it, and returns all chosen ones.
func (h *heldRun) terminate(chosen func(descendant) bool) []descendant {
	defer h.holdPipes(chosen)()
	return h.job.terminate(chosen)
}

// kill sends SIGKILL to the processes that must end, and returns them. The first call holds their pipes,
// unless this process is late already, or was slow to send SIGTERM.
func (h *heldRun) kill() []descendant {
	limit := pipeTime(h.alarmAt - h.killAt)
	if h.gone {
		limit = min(limit, pipeTimeUrgent)
	}
	if h.stopTook < limit && h.mayHoldPipes() {
		defer h.job.holdPipes(h.mustEnd, h.killAt+limit)()
	}
	h.killed = true
	return h.job.kill(h.mustEnd)
}

// mustEnd reports whether a process of the job has to end before the lock is released.
func (h *heldRun) mustEnd(d descendant) bool { return h.endDaemons || h.job.inSession(d) }

// leftoversGone handles the processes that the command left behind, and reports whether the lock can
// be released.
func (h *heldRun) leftoversGone() bool {
	now := clock()
	if h.endedAt == never {
		h.endedAt, h.lingerFrom = now, now
		if h.cause != nil && !h.leftoversCut {
			h.killAt = min(h.killAt, now+h.cfg.StopTimeout)
		} else if h.awaitsLeftovers() {
			h.askForSignals()
		}
	}
	if !h.endDaemons && (h.interruptedBy != 0 || h.job.status.Signaled()) {
		h.endDaemons = true
		// Send SIGTERM only to processes that missed or ignore the first signal: a second signal could
		// interrupt a clean-up.
		by := cmp.Or(h.interruptedBy, h.job.status.Signal())
		h.terminate(func(d descendant) bool { return !h.job.inGroup(d) || d.ignores(by) })
	}
	if h.othersDue {
		h.othersDue = false
		h.terminate(everybody)
	}
	if h.endDaemons || now-h.endedAt < daemonsAfter {
		return false
	}
	if slices.ContainsFunc(h.job.members(now), h.mustEnd) { // no scan may delay its signals
		return false
	}
	left := h.job.members(never)
	return !slices.ContainsFunc(left, h.mustEnd) && h.letGo(left)
}

// letGo reports whether the lock can be released although these processes, which have all left the
// login session, still run. Those that are not certainly daemons get the time of Linger, and
// are then named instead of stopped.
func (h *heldRun) letGo(left []descendant) bool {
	unseen := len(left) == 0 && h.job.reap()
	left = slices.DeleteFunc(left, descendant.isDaemon)
	if len(left) == 0 && !unseen {
		return true
	}
	if h.killAt == never && clock()-h.endedAt < h.cfg.Linger {
		return false
	}
	if left = slices.DeleteFunc(left, func(d descendant) bool { return d.exited }); len(left) > 0 || unseen {
		h.printMessage("%q: processes that still have the command's output, or cannot be inspected, run on without the lock (%s); make the command wait for them, unless they are daemons",
			h.cfg.Lock, idsOf(left))
	}
	return true
}

// outcome returns the exit status and the error. A command that failed by itself keeps its own status,
// whatever becomes of its leftovers.
func (h *heldRun) outcome(unkillable error) (int, error) {
	for _, s := range h.lateSignals { // one that went to the whole process group has reached the leftovers
		if h.job.succeeded() && h.cause == nil && h.job.orphanCodes[exitcode.Signal+int(s)] {
			h.cutLeftovers(fmt.Errorf("%w (%v)", errInterrupted, s))
		}
	}
	switch {
	case unkillable != nil:
		return exitcode.Lost, unkillable
	case h.leftoversCut:
		return exitcode.Lost, leftoversError(h.cause)
	case h.cause != nil:
		return exitcode.Lost, h.cfg.stoppedError(h.cause, h.killed)
	}
	return exitCode(h.job.status), nil
}
