package runner

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/internal/names"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// ConnectTimeout is how long a run tries to connect by default. It allows for an agent restart.
	ConnectTimeout = 10 * time.Second
	// TryTimeout is how long a run with Try waits for the agent's answer by default. It
	// is longer than an election.
	TryTimeout = 5 * time.Second
	// cancelTimeout limits the wait for the cluster to confirm a cancelled wait. Without confirmation, the
	// agent cancels it when this process exits.
	cancelTimeout = time.Second
	// releaseTimeout limits the wait for the cluster to confirm the release. Without confirmation, the lock
	// is freed when its lease ends.
	releaseTimeout = 5 * time.Second
	// killTimeout limits the wait for processes that were killed but do not end, for
	// example because they hang in a disk operation.
	killTimeout = 5 * time.Second
)

// Config says what to run under which lock. No field has a default here.
type Config struct {
	// Socket is the path of the agent's socket. The command finds it in RAFTLOCK_SOCKET.
	Socket string
	// FindSocket replaces Socket with the default path on which an agent appears.
	FindSocket bool
	Lock       string
	// Command is a program, which is looked up in PATH, and its arguments.
	Command []string
	TTL     time.Duration
	// Try makes Run fail at once if somebody else holds the lock.
	Try bool
	// Reach is how long to wait if there is no agent on the socket. 0 means that the
	// agent must be there already.
	Reach time.Duration
	// Answer is the timeout for the agent's first response. It applies even if Wait is shorter.
	Answer time.Duration
	// Wait limits the wait for the lock. A negative value means to wait forever.
	Wait     time.Duration
	Priority int32
	// Terms select shared or semaphore mode, and the minimum and maximum hold time.
	Terms Terms
	// Metadata is what other users can see about the holder, and about a run that waits.
	Metadata map[string]string
	// StopTimeout is the time between SIGTERM and SIGKILL if the command is stopped. The
	// SIGKILL must come before the lock's deadline, so this is at most half of the TTL.
	StopTimeout time.Duration
	// Linger is how long the leftovers of a command that failed or was told to stop may keep running, with the
	// lock held, before they are stopped.
	Linger time.Duration
	// SingleChild makes Run send signals, except SIGKILL, to the command alone. If Run stops the command,
	// its descendants get SIGTERM when it has ended. After a forwarded signal, they first get the time of Linger.
	SingleChild bool
	// ConflictExit is the exit status if somebody else holds the lock.
	ConflictExit int
	// FailureExit is the exit status if the lock is lost, or cannot be acquired for any
	// other reason than another holder. If it is negative, each reason has its own
	// status.
	FailureExit int
	// Quiet says which messages Run leaves out. 1: that somebody else holds the lock, and
	// what a run is waiting for. 2: all messages.
	Quiet int
	// Warden is the command line that starts the process which calls the function of that name. Only Linux
	// uses it.
	Warden []string
}

// DefaultTTL is longer than the SDKs' default, because an agent outage that outlasts the lease
// stops the command, which may lose hours of work. The cost is that a dead host's locks are freed
// later.
const DefaultTTL = 30 * time.Second

// DefaultLinger is the default of Linger. It lets a filter, such as tee, finish writing the
// command's output.
const DefaultLinger = 5 * time.Second

// DefaultStopTimeout returns the default of StopTimeout for a TTL.
func DefaultStopTimeout(ttl time.Duration) time.Duration { return min(2*time.Second, ttl/4) }

// Validate returns all errors of the configuration at once.
func (c *Config) Validate() error {
	var wrong []error
	wrong = append(wrong, validName(c.Lock), RefusePath(c.Lock))
	if len(c.Command) == 0 {
		wrong = append(wrong, errors.New("the command is missing; put it after --"))
	}
	if c.TTL < raftlock.TTLMin {
		wrong = append(wrong, fmt.Errorf("--ttl must be at least %v, got %v", raftlock.TTLMin, c.TTL))
	}
	if c.TTL > raftlock.TTLMax {
		wrong = append(wrong, fmt.Errorf("--ttl must be at most %v, got %v; the lock is renewed for as long as the command runs", raftlock.TTLMax, c.TTL))
	}
	if c.StopTimeout < 0 || c.StopTimeout > c.TTL/2 {
		wrong = append(wrong, fmt.Errorf("--stop-timeout must be between 0 and half the TTL (%v), got %v; lower it or raise --ttl",
			c.TTL/2, c.StopTimeout))
	}
	if c.Try && c.Wait >= 0 {
		wrong = append(wrong, errors.New("--try cannot be combined with --wait"))
	}
	wrong = append(wrong, c.Terms.Validate()) // nil is left out
	return errors.Join(wrong...)
}

// validName reports a wrong name even if there is no agent.
func validName(lock string) error {
	if lock == "" {
		return errors.New("the lock name is empty; is a variable unset?")
	}
	if complaint := names.Check(lock); complaint != "" {
		return fmt.Errorf("the lock name %.80q %s", lock, complaint)
	}
	return nil
}

// RefusePath returns an error for a name that depends on the working directory, as "$0" can.
func RefusePath(lock string) error {
	if first, _, _ := strings.Cut(lock, "/"); first == "." || first == ".." {
		return fmt.Errorf("the lock name must not be a relative path, got %q: a lock is not a file, so another path to it would be another lock; use a fixed name such as shop/sync", lock)
	}
	return nil
}

// killMargin is the time between the last SIGKILL and the lock's deadline. On a busy host, it
// takes a while until a kill takes effect.
func (c *Config) killMargin() time.Duration {
	return min(max(c.TTL/10, 20*time.Millisecond), time.Second)
}

// stopReserve is how long before the lock's deadline the command must get SIGTERM, so that SIGKILL
// can still follow in time.
func (c *Config) stopReserve() time.Duration { return c.StopTimeout + c.killMargin() }

// failureStatus returns the value of --error-exit-code if it is set, and otherwise code.
func (c *Config) failureStatus(code int) int {
	if c.FailureExit < 0 {
		return code
	}
	return c.FailureExit
}

// Outcome is how a run has ended.
type Outcome struct {
	Code int
	// Err is the message for the user, including advice. It is nil if there is nothing to print.
	Err error
	// Signal, if not 0, ended the run and was sent to the caller's whole process group or service. The
	// process should die of this signal: only then does a shell abort its script, and systemd treat the
	// stop as clean.
	Signal syscall.Signal
}

// run holds the settings, agent client and log of one raftlock run.
type run struct {
	cfg    Config
	client *raftlock.Client
	log    *console.Log
	// opened, if not nil, is called with each new session. The channel reports the session's resumes.
	opened func(session *raftlock.Session, resumed <-chan struct{})
	began  time.Time // when the wait for the lock began
	// executed is true once the command was executed, so its work may have begun.
	executed bool
	// admitted is true once the agent has opened the session of the current attempt.
	admitted atomic.Bool
}

func (r *run) printMessage(format string, args ...any) { printMessage(r.log, format, args...) }

func printMessage(to io.Writer, format string, args ...any) {
	// If printing fails, there is no way to report that.
	_, _ = fmt.Fprintf(to, "raftlock: "+format+"\n", args...)
}
