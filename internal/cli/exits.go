package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/raftlock/raftlock/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// exitOutput is the exit status if the answer could not be written: EX_IOERR in
// sysexits.h.
const exitOutput = 74

// exitInput is the exit status if a given file cannot be used: EX_DATAERR in sysexits.h.
const exitInput = 65

// exits lists the exit statuses that all commands share, as help prints them. 1 and 2 are
// missing: they are for commands whose own help explains them.
var exits = []struct {
	status string
	means  string
}{
	{"0", "done"},
	{"64", "wrong use: unknown flags, wrong arguments, an impossible name"},
	{"65", "the given file cannot be read, or is damaged"},
	{"69", "no agent answers on the socket"},
	{"74", "the answer could not be written: a full disk, say"},
	{"75", "somebody else holds the lock, or there is no quorum: try again later"},
	{"76", "the lock was lost, or the caller does not hold it (any more)"},
	{"77", "this user may not use the agent, or its policy does not allow it"},
	{"126", "the command could not be executed"},
	{"127", "the command was not found"},
	{"128+n", "signal n ended the command, or the wait for the lock"},
}

func exitsText() string {
	var b strings.Builder
	for _, e := range exits {
		fmt.Fprintf(&b, "  %-7s%s\n", e.status, e.means)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// adviceTable lists for each error the exit status and what to do next. The first row that
// matches the error is used.
var adviceTable = []struct {
	err  error
	code int
	next string
}{
	{raftlock.ErrInvalid, runner.ExitUsage, "change it; repeating is useless"},
	{raftlock.ErrDenied, runner.ExitDenied, "ask who administers this host's agent"},
	{raftlock.ErrNoQuorum, runner.ExitNotAcquired, "look at raftlock status; get and ls show with --stale what this agent last knew"},
	{raftlock.ErrNoLeader, runner.ExitNotAcquired, "look at raftlock status; get and ls show with --stale what this agent last knew"},
	{raftlock.ErrRateLimited, runner.ExitNotAcquired, "try again later"},
	{raftlock.ErrQueueFull, runner.ExitNotAcquired, "try again later"},
	{raftlock.ErrLimit, runner.ExitNotAcquired, "try again when some are given up"},
	{raftlock.ErrUnsupported, runner.ExitNotAcquired, runner.UpgradeHint},
	{raftlock.ErrHeld, runner.ExitNotAcquired, "raftlock get shows the holder; a longer --wait waits for it"},
	{raftlock.ErrNotHeld, runner.ExitLost, "its TTL ran out, or it was released; raftlock acquire takes it anew"},
	{raftlock.ErrNotOwner, runner.ExitLost, "raftlock get shows the holder; raftlock acquire waits for it"},
	{raftlock.ErrStaleToken, runner.ExitLost, "it was granted anew meanwhile; raftlock get shows the token"},
	{raftlock.ErrRevoked, runner.ExitLost, "an administrator wants it back; stop what it protects"},
	{raftlock.ErrLost, runner.ExitLost, "stop what it protects; raftlock acquire takes it anew"},
	{raftlock.ErrExpired, runner.ExitLost, "stop what it protects; raftlock acquire takes it anew"},
}

// explain turns the error of a request into an exitError. It chooses the exit status and
// adds what to do next.
func (g *global) explain(err error) error {
	var exit *exitError
	if err == nil || errors.As(err, &exit) {
		return err
	}
	for _, o := range adviceTable {
		if errors.Is(err, o.err) {
			return &exitError{code: o.code, err: withAdvice(err, o.next)}
		}
	}
	if isWriteError(err) {
		return &exitError{code: exitOutput, err: fmt.Errorf("the agent has answered, but the answer could not be written: %w", err)}
	}
	var told *raftlock.Error
	if errors.As(err, &told) && told.Detail != "" {
		// The text comes from the agent. So there is an agent, and its text says what is
		// wrong.
		return &exitError{code: runner.ExitNotAcquired, err: fmt.Errorf("%w; look at raftlock status, then try again", err)}
	}
	next := runner.NoAgentHint(g.socket) + socketHint(g.socket, err.Error())
	return &exitError{code: runner.ExitNoAgent, err: fmt.Errorf("%w; %s", err, next)}
}

func isWriteError(err error) bool {
	file, ok := errors.AsType[*fs.PathError](err)
	return ok && file.Op == "write"
}

// withAdvice adds to an error what to do next, unless the agent's text says it already.
// The agent writes it after a semicolon.
func withAdvice(err error, next string) error {
	var told *raftlock.Error
	if errors.As(err, &told) && strings.Contains(told.Detail, "; ") {
		return err
	}
	return fmt.Errorf("%w; %s", err, next)
}
