//go:build linux && !portable

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

var errNoWarden = errors.New("the warden, the process that holds the lock for raftlock run, has died")

// Run is the main process of raftlock run (the runner). It starts a child, the warden, which waits
// for the lock, runs the command and releases the lock. Run forwards signals, and kills the job if
// the warden cannot.
func Run(ctx context.Context, cfg Config) Outcome {
	if err := cfg.Validate(); err != nil {
		return Outcome{Code: exitcode.Usage, Err: err}
	}
	console.SurviveLostOutput()
	o, err := supervise(ctx, &cfg)
	if err != nil {
		o = Outcome{Code: cfg.failureStatus(exitcode.NotAcquired), Err: fmt.Errorf("%w; the command was not started", err)}
	}
	if cfg.Quiet > 1 {
		o.Err = nil
	}
	return o
}

// supervise starts the warden (which holds the lock and runs the command) and the witness (which
// detects signals to the process group), then waits for the run to end. It returns an error only if
// the command never started and the warden reported no outcome.
func supervise(ctx context.Context, cfg *Config) (Outcome, error) {
	family, err := newFamily()
	if err != nil {
		return Outcome{}, err
	}
	witness, err := startWitness()
	if err != nil {
		return Outcome{}, err
	}
	defer witness.dismiss()
	signals := catch(forwarded...) // only now, so that the witness sees every signal that this process catches
	w, err := startWarden(cfg)
	if err != nil {
		return Outcome{}, fmt.Errorf("start the warden: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var goroutines sync.WaitGroup
	defer func() {
		cancel()
		_, _ = w.line.file.Close(), w.alarm.Close()
		goroutines.Wait()
	}()
	questions := make(chan struct{}, 1) // the warden asks one at a time
	goroutines.Go(func() { relay(ctx, signals, questions, witness, w.line) })
	exits := catch(syscall.SIGCHLD)
	goroutines.Go(func() {
		reapOrphans(ctx, exits, func(pid int) bool { return pid == w.process.Pid || witness.is(pid) })
	})
	late := make(chan struct{})
	goroutines.Go(func() {
		if _, err := w.alarm.Read(make([]byte, 8)); err == nil {
			close(late)
			w.kill() // unblocks Decode below
		}
	})
	reserveThreads()

	started, cancelJoin := false, func() {}
	for {
		var r report
		if w.line.Decode(&r) != nil {
			break
		}
		switch {
		case r.Done:
			_, _ = w.process.Wait()
			return outcomeOf(r, witness), nil
		case r.Signal != 0:
			select {
			case signals <- wardenSignal{r.Signal}:
			default: // the channel is full: drop the signal
			}
		case r.Confirm:
			questions <- struct{}{}
		case r.Starting:
			started = true
		default:
			cancelJoin()
			joining, cancel := context.WithCancel(ctx)
			cancelJoin = cancel
			goroutines.Go(func() {
				defer cancel()
				if o := join(joining, cfg, r.Pass); joining.Err() == nil {
					w.line.send(o)
				}
			})
		}
	}
	if !started {
		if state, err := w.process.Wait(); err == nil { // a signal may have killed the warden during its startup
			if s := state.Sys().(syscall.WaitStatus).Signal(); ends(s) {
				return outcomeOf(report{Code: exitcode.Signal + int(s)}, witness), nil
			}
		}
		return Outcome{}, errNoWarden
	}
	return Outcome{Code: cfg.failureStatus(exitcode.Lost), Err: takeOver(family, late)}, nil
}

// outcomeOf turns the warden's last report into the runner's outcome.
func outcomeOf(r report, w *witness) Outcome {
	o := Outcome{Code: r.Code}
	if r.Error != "" {
		o.Err = errors.New(r.Error)
	}
	if r.Code == 0 {
		return o
	}
	w.catchUp()
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		// After Ctrl-C, abort the calling script even if the command caught SIGINT and exited with
		// its own error status.
		if !w.saw(s).IsZero() && (r.Code == exitcode.Signal+int(s) || s == syscall.SIGINT && !r.Failed) {
			o.Signal = s
		}
	}
	return o
}

// takeOver kills the job after the warden has died or missed the watchdog timer. It retries until no
// process is left. It gives up only killTimeout after the timer has fired (late is closed), when the
// lease has ended anyway.
func takeOver(f *family, late <-chan struct{}) error {
	cause := errNoWarden
	select {
	case <-late:
		cause = errWardenLate
	default:
	}
	var giveUp <-chan time.Time
	for {
		// A child that cannot be found is one of the job's, unless some were inherited.
		unseen := reap(func(int, syscall.WaitStatus) {}) && len(f.inherited) == 0
		left := f.kill(everybody)
		if len(left) == 0 && !unseen {
			return fmt.Errorf("%w; the command was killed, check for unfinished work", cause)
		}
		select {
		case <-time.After(exitPoll):
		case <-late:
			late, giveUp = nil, time.After(killTimeout)
		case <-giveUp:
			return fmt.Errorf("%w; %w; they run without the lock", cause, unkillableError(left))
		}
	}
}

// wardenProcess is the runner's side of a Warden.
type wardenProcess struct {
	process *os.Process
	line    *line
	// alarm is a watchdog timer (timerfd) that the warden resets and the runner reads. It fires if
	// the warden has not killed the job in time. Unlike Go's timers, it keeps counting while the
	// host is suspended.
	alarm *os.File
}

// kill kills the warden, and ends the line after the reports that it has sent. Its death alone may not end the
// line, because a thread that is blocked in holdPipes lives until the job is killed.
func (w *wardenProcess) kill() {
	_ = w.process.Kill()
	if raw, err := w.line.file.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RD) })
	}
}

// startWarden starts the child that holds the lock. The child inherits the socket pair's end and
// the timerfd without renumbering, so they cannot overwrite descriptors that the caller passed for
// the command.
func startWarden(cfg *Config) (*wardenProcess, error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	far := os.NewFile(uintptr(ends[1]), "runner")
	defer far.Close()
	unix.CloseOnExec(ends[0])
	w := &wardenProcess{line: newLine(os.NewFile(uintptr(ends[0]), "warden"))}
	alarm, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_NONBLOCK)
	if err != nil {
		return nil, errors.Join(err, w.line.file.Close())
	}
	w.alarm = os.NewFile(uintptr(alarm), "alarm")
	argv := append(append([]string{"raftlock"}, cfg.Warden[1:]...), strconv.Itoa(ends[1]), strconv.Itoa(alarm))
	pid, err := syscall.ForkExec(cfg.Warden[0], argv, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	if err != nil {
		return nil, errors.Join(err, w.line.file.Close(), w.alarm.Close())
	}
	w.process, _ = os.FindProcess(pid) // never fails on Linux
	_ = far.Close()                    // otherwise send could block forever if the warden has died
	w.line.send(cfg)
	return w, nil
}
