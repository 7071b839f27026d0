package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// exits lists the exit statuses that all commands share, as help prints them. Statuses 1 and 2
// differ by command, so each command's help explains them.
var exits = []struct {
	status string
	means  string
}{
	{"0", "done"},
	{"64", "invalid flag, argument or name"},
	{"65", "unreadable or damaged file"},
	{"69", "no agent on the socket"},
	{"74", "output could not be written"},
	{"75", "lock held by another, or no quorum: retry later"},
	{"76", "lock lost, or not held by the caller"},
	{"77", "permission denied"},
	{"126", "command not executable"},
	{"127", "command not found"},
	{"128+n", "signal n ended the command or the wait"},
}

func exitsText() string {
	var b strings.Builder
	b.WriteString("Exit statuses, unless a command's help says otherwise:\n")
	for _, e := range exits {
		fmt.Fprintf(&b, "  %-7s%s\n", e.status, e.means)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// adviceTable lists for each error the exit status, and what to do next if the error has no words of
// its own. The first row that matches the error is used.
var adviceTable = []struct {
	err  error
	code int
	next string
}{
	{raftlock.ErrInvalid, exitcode.Usage, ""},
	{raftlock.ErrDenied, exitcode.Denied, ""},
	{raftlock.ErrNoQuorum, exitcode.NotAcquired, "check raftlock status; get --stale and ls --stale read this agent's local copy"},
	{raftlock.ErrNoLeader, exitcode.NotAcquired, "check raftlock status; get --stale and ls --stale read this agent's local copy"},
	{raftlock.ErrRateLimited, exitcode.NotAcquired, "try again later"},
	{raftlock.ErrQueueFull, exitcode.NotAcquired, "try again later"},
	{raftlock.ErrLimit, exitcode.NotAcquired, ""},
	{raftlock.ErrUnsupported, exitcode.NotAcquired, console.UpgradeHint},
	{raftlock.ErrHeld, exitcode.NotAcquired, ""},
	{raftlock.ErrNotHeld, exitcode.Lost, ""},
	{raftlock.ErrNotOwner, exitcode.Lost, ""},
	{raftlock.ErrStaleToken, exitcode.Lost, ""},
	{raftlock.ErrRevoked, exitcode.Lost, ""},
	{raftlock.ErrLost, exitcode.Lost, "stop the work that the lock protects; take it again with raftlock acquire"},
	{raftlock.ErrExpired, exitcode.Lost, "stop the work that the lock protects; take it again with raftlock acquire"},
}

// explain turns the error of a request into an exitError. It chooses the exit status and
// adds what to do next.
func (g *global) explain(err error) error {
	if _, explained := errors.AsType[*exitError](err); err == nil || explained {
		return err
	}
	if errortext.IsAdminSocket(err) {
		if errors.Is(err, raftlock.ErrUnsupported) {
			return g.adminSocketError(exitcode.NotAcquired)
		}
		return g.adminSocketError(exitcode.NoAgent)
	}
	for _, o := range adviceTable {
		if errors.Is(err, o.err) {
			return &exitError{code: o.code, err: withAdvice(err, o.next)}
		}
	}
	if isWriteError(err) {
		return &exitError{code: exitcode.Output, err: fmt.Errorf("the agent has answered, but the output could not be written: %w", err)}
	}
	told, ok := errors.AsType[*raftlock.Error](err)
	if ok && told.Detail != "" {
		// Only the agent sets Detail, so the agent is running and needs no hint about the socket.
		return &exitError{code: exitcode.NotAcquired, err: fmt.Errorf("%w; check raftlock status, then try again", err)}
	}
	if ok && errors.Is(told, syscall.ECONNREFUSED) { // the SDK has given the advice
		return &exitError{code: exitcode.NoAgent, err: err}
	}
	next := console.NoAgentHint(g.socket)
	if console.IsDeadSocket(g.socket, err) {
		next = errortext.DeadSocket
	}
	return &exitError{code: exitcode.NoAgent, err: fmt.Errorf("%w; %s%s", err, next, socketHint(g.socket, err))}
}

func (g *global) adminSocketError(code int) error {
	return exit(code, fmt.Errorf("%s: %s", g.socket, errortext.AdminSocket))
}

func isWriteError(err error) bool {
	file, ok := errors.AsType[*fs.PathError](err)
	return ok && file.Op == "write"
}

// withAdvice appends next to err, unless the agent or the SDK has worded the refusal: they know its cause.
func withAdvice(err error, next string) error {
	if next == "" || agentAnswered(err) {
		return err
	}
	return fmt.Errorf("%w; %s", err, next)
}
