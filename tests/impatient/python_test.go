package impatient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// pythonCaller is a connection to testdata/callers.py, which describes the lines.
type pythonCaller struct {
	conn    net.Conn
	answers *bufio.Reader
}

func pythonKinds(t *testing.T, agent *devagent.Member) map[string]kind {
	python, env := devagent.Python(t, "../..")
	address := &net.UnixAddr{Net: "unix", Name: agent.Socket + ".python"}
	listener, err := net.ListenUnix("unix", address)
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	file, err := listener.File()
	must(t, err)
	defer file.Close()
	cmd := exec.Command(python, "testdata/callers.py", agent.Socket, owner, fmt.Sprint(ttl.Seconds()))
	cmd.Env, cmd.ExtraFiles = env, []*os.File{file}
	devagent.Run(t, cmd)

	kinds := map[string]kind{}
	for _, name := range []string{"plain", "session", "asyncio-plain", "asyncio-session"} {
		kinds[name] = func(lock string) caller {
			conn, err := net.DialUnix("unix", nil, address)
			if err == nil {
				t.Cleanup(func() { _ = conn.Close() })
				_, err = fmt.Fprintln(conn, name, lock)
			}
			must(t, err)
			return pythonCaller{conn, bufio.NewReader(conn)}
		}
	}
	return kinds
}

func (c pythonCaller) acquire(ctx context.Context, requestID string) error {
	return c.call(ctx, "acquire", requestID)
}

func (c pythonCaller) release(ctx context.Context) error { return c.call(ctx, "release", "") }

// call leaves it to the SDK to give up at ctx's deadline.
func (c pythonCaller) call(ctx context.Context, verb, requestID string) error {
	deadline, _ := ctx.Deadline()
	_ = c.conn.SetDeadline(deadline.Add(patience))
	if _, err := fmt.Fprintln(c.conn, verb, max(time.Until(deadline), time.Millisecond).Seconds(), requestID); err != nil {
		return err
	}
	answer, err := c.answers.ReadString('\n')
	if strings.HasPrefix(answer, "HeldError") {
		return raftlock.ErrHeld
	}
	if err == nil && answer != "ok\n" {
		err = errors.New(strings.TrimSpace(answer))
	}
	return err
}
