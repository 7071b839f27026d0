package processes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/processes/fire"
)

// plainTurn takes or reads a lock over HTTP. Each time it takes one, it uses another
// owner name.
func (c *client) plainTurn(ctx context.Context, random *rand.Rand) {
	defer idle(random, c.Pause)
	name, op := c.draw(random), int(c.ops.Add(1))
	if random.IntN(3) == 0 {
		c.note(fire.Line{At: clock(), Do: fire.DoRead, Op: op, Lock: name})
		r, outcome := c.http(ctx, http.MethodGet, "/locks/"+name, nil)
		if r.Error.Reason == "NOT_FOUND" {
			outcome = fire.Done
		}
		c.note(fire.Line{At: clock(), Do: fire.DoTold, Op: op, Outcome: outcome, Token: r.Lock.Version, Holder: r.Lock.Metadata[idKey]})
		return
	}
	owner := fire.ID(c.Name, op)
	body := map[string]any{"key": name, "owner": owner, "ttl": c.TTL.String(), "metadata": map[string]string{idKey: owner}}
	lease := c.TTL
	if random.IntN(2) == 0 {
		body["wait"] = fmt.Sprintf("%dms", 1+random.IntN(1000))
		lease = time.Second // a wait has its own lease (decision 0015)
	}
	c.note(fire.Line{At: clock(), Do: fire.DoAcquire, Op: op, Lock: name, TTL: c.TTL, Lease: lease})
	r, outcome := c.http(ctx, http.MethodPost, "/locks/acquire", body)
	c.note(fire.Line{At: clock(), Do: fire.DoAcquired, Op: op, Outcome: outcome, Token: r.Lock.Version})
	if outcome != fire.Done {
		return
	}
	expires, _ := time.Parse(time.RFC3339Nano, r.Lock.ExpiresAt)
	for range 1 + random.IntN(4) {
		at, now := clock(), time.Now()
		// expires_at is a rounded time of the wall clock, which is read at another
		// instant than clock. So subtract a little, to be sure.
		deadline := at + expires.Sub(now) - 10*time.Millisecond
		c.note(fire.Line{At: at, Do: fire.DoLook, Op: op, Deadline: deadline, Valid: at < deadline})
		idle(random, 5*time.Millisecond)
	}
	c.note(fire.Line{At: clock(), Do: fire.DoRelease, Op: op})
	_, outcome = c.http(context.WithoutCancel(ctx), http.MethodPost, "/locks/release", map[string]any{"key": name, "owner": owner, "version": r.Lock.Version})
	c.note(fire.Line{At: clock(), Do: fire.DoReleased, Op: op, Outcome: outcome})
}

func (c *client) http(ctx context.Context, method, path string, body any) (r replied, outcome fire.Outcome) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	text, err := json.Marshal(body)
	if err != nil {
		return r, fire.Void
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, bytes.NewReader(text))
	if err != nil {
		return r, fire.Void
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", c.Socket)
	}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return r, fire.Unknown
	}
	defer func() { _ = response.Body.Close() }()
	if text, err = io.ReadAll(response.Body); err != nil || json.Unmarshal(text, &r) != nil {
		return replied{}, fire.Unknown
	}
	switch {
	case response.StatusCode == http.StatusOK:
		return r, fire.Done
	case r.Error.Reason == "HELD" && r.Error.Applied != "unknown": // unknown: a late grant was given back
		return r, fire.Held
	case r.Error.Applied == "no":
		return r, fire.Void
	}
	return r, fire.Unknown
}

// toolTurn uses the command "raftlock run" to do some work under a lock.
func (c *client) toolTurn(ctx context.Context, random *rand.Rand) {
	defer idle(random, 5*c.Pause)
	// The CLI is killed when the thread that started it ends. So it also dies with this
	// process.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	name, op := c.draw(random), int(c.ops.Add(1))
	exe, err := os.Executable()
	if err != nil {
		os.Exit(complain(err))
	}
	cmd := exec.CommandContext(ctx, c.Tool, "run", "--wait", "2s", "--ttl", c.TTL.String(), name, "--", exe, c.Log, strconv.Itoa(op))
	cmd.Env = append(os.Environ(), partEnv+"="+partWork, "RAFTLOCK_SOCKET="+c.Socket)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(unix.SIGTERM) }
	c.note(fire.Line{At: clock(), Do: fire.DoAcquire, Op: op, Lock: name, TTL: c.TTL, Watched: true})
	_ = cmd.Run() // ignore the exit status: the log that the work writes says more
}

// workMain is the work that "raftlock run" does under a lock. It does not check the lock.
// As long as it runs, it counts as holding it.
func workMain() int {
	log, err := os.OpenFile(os.Args[1], os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return complain(err)
	}
	op, err := strconv.Atoi(os.Args[2])
	if err != nil {
		return complain(err)
	}
	token, err := strconv.ParseUint(os.Getenv("RAFTLOCK_TOKEN"), 10, 64)
	if err != nil {
		return complain(err)
	}
	c := &client{log: log}
	c.note(fire.Line{At: clock(), Do: fire.DoAcquired, Op: op, Outcome: fire.Done, Token: token})
	looks := 20
	if token%20 == 0 {
		looks = 2000 // longer than a lease
	}
	for range looks {
		c.note(fire.Line{At: clock(), Do: fire.DoLook, Op: op, Valid: true})
		pass(5 * time.Millisecond)
	}
	return 0
}
