//go:build linux || darwin

package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

var (
	errNoAgent = errors.New("no agent on the socket")
	// errSilentAgent means that the socket is open, but nobody serves it. systemd keeps it open
	// while the agent is down.
	errSilentAgent = errors.New("no agent answers")
)

const (
	// reachInterval is the pause between two tries to reach the agent.
	reachInterval = 50 * time.Millisecond
	// greeting opens an HTTP/2 connection: the client's preface, and an empty SETTINGS frame. Every
	// agent answers it at once, also without a cluster, and it counts as no request.
	greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
)

// reach retries until an agent answers on the socket, because the agent may be starting. It does
// not wait for the agent to be ready. A permission error is returned at once, since retrying cannot
// help.
func (r *run) reach(ctx context.Context) error {
	timeout := r.cfg.Reach
	if r.cfg.Wait >= 0 {
		timeout = min(timeout, r.cfg.Wait)
	}
	giveUp := time.Now().Add(timeout)
	ctx, cancel := context.WithTimeout(ctx, max(timeout, r.cfg.Answer)) // an open socket always gets time to answer
	defer cancel()
	for {
		err := greet(ctx, r.cfg.socket())
		if err == nil || errors.Is(err, fs.ErrPermission) {
			return err
		}
		if errors.Is(err, errNoAgent) && !time.Now().Before(giveUp) {
			return err
		}
		if !sleep.For(ctx, reachInterval) {
			return err
		}
	}
}

// greet connects once, and waits until the agent answers or ctx ends. Its error is errNoAgent,
// errSilentAgent or fs.ErrPermission.
func greet(ctx context.Context, socket string) error {
	silent := fmt.Errorf("%w on %s", errSilentAgent, socket)
	conn, err := net.Dial("unix", socket) // it never blocks
	switch {
	case errors.Is(err, fs.ErrPermission):
		return err
	case errors.Is(err, syscall.EAGAIN): // the accept queue is full
		return silent
	case err != nil:
		return fmt.Errorf("%w: %w", errNoAgent, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if _, err := io.WriteString(conn, greeting); err != nil {
		return silent
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return silent
	}
	return nil
}
