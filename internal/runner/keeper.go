//go:build linux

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

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// Keeping is the work of a keeper: a process in the background that renews a lock while
// another process lives, and then releases it. The lock was taken without a session.
type Keeping struct {
	Socket string        `json:"socket"`
	Lock   string        `json:"lock"`
	Owner  string        `json:"owner"`
	Token  uint64        `json:"token"`
	TTL    time.Duration `json:"ttl"`
	// Deadline is a reading of the clock: until then the lock is held if nobody renews it.
	Deadline time.Duration `json:"deadline"`
	// Polled describes the descriptor of the process, which the keeper inherits. StartKeeper sets it.
	Polled bool `json:"polled"`
}

// StartKeeper starts the keeper for a process. program is the executable and its arguments
// that call Keep; the work is added to them.
func StartKeeper(program []string, k Keeping, of *Process) error {
	k.Socket, k.Polled = absolute(k.Socket), of.polled
	work, err := json.Marshal(k)
	if err != nil {
		return fmt.Errorf("start the keeper: %w", err)
	}
	// In a login session of its own, it is not hit by what a terminal or a shell sends to the script.
	keeper, err := startHelper("raftlock", append(program, string(work)), of.file, &syscall.SysProcAttr{Setsid: true})
	if err != nil {
		return fmt.Errorf("start the keeper: %w", err)
	}
	return keeper.Release()
}

// Keep is the keeper. It returns when the process has ended, or when the lock is lost. The
// caller has exited long before that, so nobody reads errors.
func Keep(ctx context.Context, work string) (int, error) {
	// A supervisor may signal all processes of a service at once. The keeper must not end
	// before the process does, because nobody would release the lock.
	for _, s := range forwarded {
		signal.Ignore(s)
	}
	var k Keeping
	err := errors.Join(json.Unmarshal([]byte(work), &k), closeInherited(), unix.SetNonblock(inheritedLine, true))
	if err != nil {
		return ExitUsage, fmt.Errorf("%w; only raftlock hold may start this command", err)
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(k.Socket))
	if err != nil {
		return ExitUsage, err
	}
	defer client.Close()
	living, done := (&Process{file: os.NewFile(inheritedLine, "process"), polled: k.Polled}).While(ctx)
	defer done()
	if k.renew(living, client) {
		return ExitLost, nil
	}
	ctx, cancel := context.WithTimeout(ctx, k.TTL) // then the lock is free anyway
	defer cancel()
	return 0, k.release(ctx, client)
}

// releasePause is the time between two tries to release a lock.
const releasePause = 500 * time.Millisecond

// release releases the lock. It tries again until ctx ends, for example while the agent restarts.
func (k Keeping) release(ctx context.Context, client *raftlock.Client) error {
	for {
		_, err := client.Release(ctx, raftlock.PlainRelease{Lock: k.Lock, Owner: k.Owner, Token: k.Token})
		if err == nil || isLost(err) {
			return nil
		}
		select {
		case <-time.After(releasePause):
		case <-ctx.Done():
			return err
		}
	}
}

// untilRenewal returns how long to wait before the next renewal. An answer can come late, when most
// of the TTL is over.
func (k Keeping) untilRenewal(deadline, now time.Duration) time.Duration {
	return min(max(deadline-now-k.TTL/3*2, 0), k.TTL/3)
}

// isLost reports whether the answer to a renewal or a release says that the lock is not held.
func isLost(err error) bool {
	return errors.Is(err, raftlock.ErrNotHeld) || errors.Is(err, raftlock.ErrNotOwner) || errors.Is(err, raftlock.ErrStaleToken)
}

// renew renews the lock until ctx ends. It returns true if the lock was lost before that.
// Other errors do not mean that: the next renewal may succeed.
func (k Keeping) renew(ctx context.Context, client *raftlock.Client) (lost bool) {
	pause := k.untilRenewal(k.Deadline, clock())
	for {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
		asking, cancel := context.WithTimeout(ctx, k.TTL/3)
		l, err := client.Renew(asking, raftlock.PlainRenew{Lock: k.Lock, Owner: k.Owner, Token: k.Token})
		cancel()
		switch {
		case err == nil:
			pause = k.untilRenewal(l.Deadline, clock())
		case isLost(err):
			return true
		default:
			pause = k.TTL / 10
		}
	}
}
