package impatient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// request is the body of an HTTP request.
type request struct {
	Key       string `json:"key"`
	Owner     string `json:"owner"`
	RequestID string `json:"request_id,omitempty"`
	TTL       string `json:"ttl,omitempty"`
	Wait      string `json:"wait,omitempty"`
	Shared    bool   `json:"shared,omitempty"`
	Version   uint64 `json:"version,omitempty"`
}

func (r request) to(ctx context.Context, verb string) *http.Request {
	body, _ := json.Marshal(r) // neither call can fail with these arguments
	q, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/locks/"+verb, bytes.NewReader(body))
	return q
}

// tokenOf returns the token in an answer, or its refusal as an error.
func tokenOf(r *http.Response, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	defer r.Body.Close()
	var answer struct {
		Lock  struct{ Version uint64 }
		Error struct{ Reason, Message string }
	}
	if err = json.NewDecoder(r.Body).Decode(&answer); err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", r.Status, answer.Error)
	}
	if answer.Error.Reason == "HELD" {
		err = errors.Join(raftlock.ErrHeld, err)
	}
	return answer.Lock.Version, err
}

// httpCaller has separate connections for acquires and releases, as a pool may have.
type httpCaller struct {
	acquires, releases *http.Client
	lock               string
	shared, noToken    bool
	token              uint64
}

func httpKinds(t *testing.T, agent *devagent.Member) map[string]kind {
	connect := func() *http.Client {
		c := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", agent.Socket)
		}}}
		t.Cleanup(c.CloseIdleConnections)
		return c
	}
	like := func(model httpCaller) kind {
		return func(lock string) caller {
			c := model
			c.lock, c.acquires, c.releases = lock, connect(), connect()
			return &c
		}
	}
	return map[string]kind{"exclusive": like(httpCaller{}), "shared": like(httpCaller{shared: true}), "no-token": like(httpCaller{noToken: true})}
}

func (c *httpCaller) acquire(ctx context.Context, requestID string) error {
	token, err := tokenOf(c.acquires.Do(request{Key: c.lock, Owner: owner, RequestID: requestID, TTL: ttl.String(), Shared: c.shared}.to(ctx, "acquire")))
	if err == nil && !c.noToken {
		c.token = token
	}
	return err
}

func (c *httpCaller) release(ctx context.Context) error {
	_, err := tokenOf(c.releases.Do(request{Key: c.lock, Owner: owner, Version: c.token}.to(ctx, "release")))
	return err
}

func goKinds(t *testing.T, agent *devagent.Member) map[string]kind {
	client, err := raftlock.NewClient(raftlock.WithSocket(agent.Socket), raftlock.WithGrace(0), raftlock.WithTTL(ttl))
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return map[string]kind{
		"plain":   func(lock string) caller { return &goPlain{client: client, lock: lock} },
		"session": func(lock string) caller { return &goSession{client: client, lock: lock} },
	}
}

type goPlain struct {
	client *raftlock.Client
	lock   string
	held   raftlock.PlainLock
}

func (c *goPlain) acquire(ctx context.Context, requestID string) error {
	held, err := c.client.Acquire(ctx, raftlock.PlainAcquire{Lock: c.lock, Owner: owner, RequestID: requestID, TTL: ttl})
	if err == nil {
		c.held = held
	}
	return err
}

func (c *goPlain) release(ctx context.Context) error {
	_, err := c.client.Release(ctx, raftlock.PlainRelease{Lock: c.lock, Owner: owner, Token: c.held.Token})
	return err
}

type goSession struct {
	client *raftlock.Client
	lock   string
	held   *raftlock.Lock
}

func (c *goSession) acquire(ctx context.Context, _ string) (err error) {
	c.held, err = c.client.Lock(ctx, c.lock)
	return err
}

func (c *goSession) release(ctx context.Context) error { return c.held.Unlock(ctx) }

// cliCaller gives up by killing the command.
type cliCaller struct{ socket, lock, token string }

func cliKinds(_ *testing.T, agent *devagent.Member) map[string]kind {
	return map[string]kind{"plain": func(lock string) caller { return &cliCaller{socket: agent.Socket, lock: lock} }}
}

func (c *cliCaller) command(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(bin, "raftlock"), append(args, c.lock, "--owner", owner, "--socket", c.socket)...)
}

func (c *cliCaller) acquire(ctx context.Context, requestID string) error {
	out, err := c.command(ctx, "acquire", "--ttl", ttl.String(), "--request-id", requestID, "--conflict-exit-code", "9").Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 9 {
		return raftlock.ErrHeld
	}
	if err == nil {
		c.token = strings.TrimSpace(string(out))
	}
	return err
}

func (c *cliCaller) release(ctx context.Context) error {
	return c.command(ctx, "release", "--token", c.token).Run()
}
