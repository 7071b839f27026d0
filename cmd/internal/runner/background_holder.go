//go:build linux && !portable

package runner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/briefstatus"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/traceparent"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// BackgroundHolder is a background process that renews a lock while another process lives, and then
// releases it. The lock was taken without a session.
type BackgroundHolder struct {
	Socket string        `json:"socket"`
	Lock   string        `json:"lock"`
	Owner  string        `json:"owner"`
	Token  uint64        `json:"token"`
	TTL    time.Duration `json:"ttl"`
	// Deadline is the holder deadline, on CLOCK_BOOTTIME.
	Deadline time.Duration `json:"deadline"`
	// Polled is true if the inherited descriptor is the watched process's /proc stat file, and false if it
	// is a pidfd. Start sets it.
	Polled bool `json:"polled"`
}

// Start starts a background holder that watches the process of. program is the command line that
// calls RunBackgroundHolder; Start appends h to it as JSON.
func (h BackgroundHolder) Start(program []string, of *Process) error {
	h.Socket, h.Polled = absolute(h.Socket), of.polled
	config, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("start the background holder: %w", err)
	}
	process, err := startHolder(append(program, string(config)), of.file)
	if err != nil {
		return fmt.Errorf("start the background holder: %w", err)
	}
	return process.Release()
}

// startHolder starts program with watched as descriptor 3, and its output discarded. It gets a new login
// session, so that signals from the script's terminal or shell do not reach it.
func startHolder(program []string, watched *os.File) (*os.Process, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	return os.StartProcess(program[0], append([]string{"raftlock"}, program[1:]...), &os.ProcAttr{
		Dir: "/", Files: []*os.File{null, null, null, watched}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
}

// RunBackgroundHolder is the main function of the background holder. It returns when the watched
// process exits or the lock is lost. The parent has exited by then, so nobody reads its errors.
func RunBackgroundHolder(ctx context.Context, config string) (int, error) {
	// A supervisor may signal all processes of a service at once. The background holder must outlive the
	// watched process, or nobody would release the lock.
	for _, s := range forwarded {
		signal.Ignore(s)
	}
	setProcessName(holderName)
	var h BackgroundHolder
	err := errors.Join(json.Unmarshal([]byte(config), &h), closeInherited(), unix.SetNonblock(inheritedLine, true))
	if err != nil {
		return exitcode.Usage, fmt.Errorf("%w; only raftlock hold may start this command", err)
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(h.Socket))
	if err != nil {
		return exitcode.Usage, err
	}
	defer client.Close()
	living, done := (&Process{file: os.NewFile(inheritedLine, "process"), polled: h.Polled}).While(ctx)
	defer done()
	h.connect(living, client)
	if h.renew(living, client) {
		return exitcode.Lost, nil
	}
	ctx, cancel := context.WithTimeout(ctx, h.TTL) // after one TTL the lock has expired anyway
	defer cancel()
	return 0, h.release(ctx, client)
}

// connect opens the connection before the first renewal needs it. By then, a flood may have filled the socket's backlog.
func (h BackgroundHolder) connect(ctx context.Context, client *raftlock.Client) {
	ctx, cancel := context.WithTimeout(ctx, h.untilRenewal(h.Deadline, clock()))
	defer cancel()
	_, _ = client.Status(briefstatus.AskOwn(ctx)) // if it fails, the renewal connects
}

// releasePause is the time between two tries to release a lock.
const releasePause = 500 * time.Millisecond

// release releases the lock after the process has exited. It tries again until ctx ends, for example while
// the agent restarts.
func (h BackgroundHolder) release(ctx context.Context, client *raftlock.Client) error {
	for {
		_, err := client.Release(traceparent.Continue(ctx), raftlock.PlainRelease{Lock: h.Lock, Owner: h.Owner, Token: h.Token, Exited: true})
		if err == nil || isLost(err) {
			return nil
		}
		if !sleep.For(ctx, releasePause) {
			return err
		}
	}
}

// untilRenewal returns how long to wait before the next renewal. It counts from the deadline, because
// a response can arrive when most of the TTL has passed.
func (h BackgroundHolder) untilRenewal(deadline, now time.Duration) time.Duration {
	return min(max(deadline-now-h.TTL/3*2, 0), h.TTL/3)
}

// isLost reports whether the answer to a renewal or a release says that the lock is not held.
func isLost(err error) bool {
	return errors.Is(err, raftlock.ErrNotHeld) || errors.Is(err, raftlock.ErrNotOwner) || errors.Is(err, raftlock.ErrStaleToken)
}

// renew renews the lock until ctx ends. It returns true if the lock was lost before that.
// Other errors do not mean that: the next renewal may succeed.
func (h BackgroundHolder) renew(ctx context.Context, client *raftlock.Client) (lost bool) {
	pause := h.untilRenewal(h.Deadline, clock())
	for {
		if !sleep.For(ctx, pause) {
			return false
		}
		asking, cancel := context.WithTimeout(ctx, h.TTL/3)
		l, err := client.Renew(asking, raftlock.PlainRenew{Lock: h.Lock, Owner: h.Owner, Token: h.Token})
		cancel()
		switch {
		case err == nil:
			pause = h.untilRenewal(l.Deadline, clock())
		case isLost(err):
			return true
		default:
			pause = h.TTL / 10
		}
	}
}
