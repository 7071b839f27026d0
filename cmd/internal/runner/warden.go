//go:build linux && !portable

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/closing"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// WardenCommand is the hidden command that calls Warden. A run also uses it to recognize the wardens of
// nested runs in /proc.
const WardenCommand = "__warden"

// warden is the state of the child process that holds the lock and runs the command.
type warden struct {
	*run
	runner int // its PID
	line   *line
	orders chan order // closed when the runner is gone
	alarm  int        // see wardenProcess.alarm
	// early receives termination signals that arrive before the job starts. If one has arrived, the
	// job is not started, because it would never see that signal.
	early      chan os.Signal
	background sync.WaitGroup // for warnings
	lastJoin   order          // the runner's latest answer to a pass
	answerDue  bool           // see askRunner
}

// Warden is the main function of the child that raftlock run (the runner) starts. It waits for the
// lock, runs the command, and releases the lock when the job is gone. If the runner dies, it kills
// the job. lineFD and alarmFD are the descriptors that it has inherited. It returns an error only
// if it cannot read its configuration from the runner.
func Warden(ctx context.Context, lineFD, alarmFD int) error {
	runner := os.Getppid()
	own := catch(messages...)
	console.SurviveLostOutput()
	setProcessName(wardenName)
	unix.CloseOnExec(lineFD)
	unix.CloseOnExec(alarmFD)
	w := &warden{
		run: &run{}, runner: runner, line: newLine(os.NewFile(uintptr(lineFD), "runner")), orders: make(chan order), alarm: alarmFD,
		early: catch(ending...),
	}
	w.opened = w.inviteRunner
	if err := w.line.Decode(&w.cfg); errors.Is(err, io.EOF) {
		return nil // the runner has died already
	} else if err != nil {
		return err
	}
	go func() {
		for s := range own { // for example from "kill $PPID" in the job, or "pkill -P RUNNER_PID"
			w.line.send(report{Signal: s.(syscall.Signal)})
		}
	}()
	go w.readOrders()
	code, err := w.work(ctx)
	r := report{Done: true, Code: code, Failed: err != nil && !errors.Is(err, errInterrupted)}
	if err != nil && (w.cfg.Quiet == 0 || !errors.Is(err, raftlock.ErrHeld)) {
		r.Error = err.Error()
	}
	w.line.send(r)
	if os.Getppid() == runner {
		_ = unix.Kill(runner, syscall.SIGCONT) // wake a suspended runner, so that it can exit
	}
	return nil
}

func (w *warden) readOrders() {
	defer close(w.orders)
	for {
		var o order
		if w.line.Decode(&o) != nil {
			return
		}
		w.orders <- o
	}
}

// work acquires the lock, runs the command and releases the lock. It returns the exit status, and
// an error to print.
func (w *warden) work(ctx context.Context) (code int, err error) {
	if err := w.open(); err != nil {
		return exitcode.Usage, err
	}
	defer w.close()
	defer w.background.Wait()

	var session *raftlock.Session
	var lock *raftlock.Lock
	for {
		endPostponing := postponeWatchdog(w.runner)
		session, lock, code, err = w.awaitLock(ctx)
		endPostponing()
		if err != nil || lock == nil {
			return code, err
		}
		if code, err = w.hold(session, lock); !w.queuesAgain(err) {
			break
		}
		if errors.Is(err, errRunnerSuspended) {
			_ = w.releaseLock(ctx, session, lock, closing.Ordinary) // if this fails, the lease ends
		}
		abandon(ctx, session)
		if code := w.awaitAnswer(); code != 0 {
			return code, nil
		}
	}
	releaseErr := w.releaseLock(ctx, session, lock, w.closingCause(code, err))
	if errors.Is(err, errNotRenewed) {
		if what := w.waiting().obstacle(ctx); what != "" {
			err = fmt.Errorf("%w; %s", err, what)
		}
	}
	return code, cmp.Or(err, releaseErr)
}

// closingCause adds the causes that only a warden has.
func (w *warden) closingCause(code int, err error) closing.Cause {
	switch {
	case errors.Is(err, errNoRunner), err == nil && code == exitcode.Signal+int(syscall.SIGKILL) && w.runnerKilled():
		return closing.Killed
	case errors.Is(err, errWardenLate):
		return closing.NotRenewed
	}
	return closingCause(err)
}

// runnerKilled reports whether the runner has died, or is dying of SIGKILL. If their whole process group is
// killed, the job may be gone first.
func (w *warden) runnerKilled() bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", w.runner))
	_, mask, _ := strings.Cut(string(status), "\nShdPnd:")
	var pending uint64
	_, _ = fmt.Sscanf(mask, "%x", &pending) // it stays 0 if the kernel does not tell
	return pending&(1<<(syscall.SIGKILL-1)) != 0 || os.Getppid() != w.runner
}

// setAlarm sets the watchdog timer that makes the runner kill the job. 0 disarms it.
func (w *warden) setAlarm(at time.Duration) {
	// timerfd_settime fails only for a descriptor that is not a timer.
	_ = unix.TimerfdSettime(w.alarm, unix.TFD_TIMER_ABSTIME, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}, nil)
}

// clock reads CLOCK_BOOTTIME, the clock of all deadlines.
func clock() time.Duration {
	var ts unix.Timespec
	// This cannot fail: raftlock.NewClient has read the clock before, and would have
	// returned an error.
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts)
	return time.Duration(ts.Nano())
}
