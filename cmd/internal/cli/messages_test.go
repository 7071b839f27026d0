package cli

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestAnOldSocketFileIsNotBlamedOnThePath(t *testing.T) {
	_, live := startAgent(t)
	socket := live + ".old"
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	_ = l.Close()
	for _, line := range []string{
		"get a --timeout 50ms --socket PATH", "acquire a --owner job --timeout 50ms --socket PATH",
		"run --wait 50ms --socket PATH a -- true", "admin voters 3 --admin-socket PATH",
	} {
		p := start(t, live, strings.Fields(strings.Replace(line, "PATH", socket, 1))...)
		p.exits(exitcode.NoAgent)
		if got := p.stderr.String(); strings.Count(got, errortext.DeadSocket) != 1 || strings.Contains(got, "another path") {
			t.Errorf("%s: %q", line, got)
		}
	}
}

func TestGetTellsOfPlainHolds(t *testing.T) {
	type holders = []raftlock.Holder
	const lease = "lease:    plain, so it outlives its process"
	for _, c := range []struct {
		lock raftlock.LockInfo
		want string
	}{
		{raftlock.LockInfo{TTL: 2 * time.Hour, HeldBy: holders{{LeaseLeft: time.Hour + time.Millisecond}}}, lease + "; ends in 1h0m0s unless renewed\n"},
		{raftlock.LockInfo{TTL: time.Hour, Revoked: true, HeldBy: holders{{LeaseLeft: time.Minute}}}, lease + "; ends in 1m0s\n"},
		{raftlock.LockInfo{TTL: time.Hour, Stale: true, HeldBy: holders{{}}}, lease + "\n"},
		{raftlock.LockInfo{TTL: time.Hour, Shared: true, HeldBy: holders{{Session: "0a"}, {Owner: "job", LeaseLeft: time.Minute}, {Process: "gone"}}},
			lease + "; ends in 1m0s unless renewed, owner job\n"},
		{raftlock.LockInfo{TTL: time.Hour, Session: "0a", HeldBy: holders{{Session: "0a", LeaseLeft: time.Minute}}}, ""},
		{raftlock.LockInfo{Stale: true, HeldBy: holders{{}}}, ""}, // kept for its minimum time
	} {
		c.lock.Held = true
		var out strings.Builder
		if err := printLock(&out, c.lock); err != nil {
			t.Fatal(err)
		}
		want := c.want + "mode:     " + map[bool]string{false: "exclusive", true: "shared"}[c.lock.Shared] + "\n"
		if _, got, _ := strings.Cut(out.String(), "waiters:  0\n"); got != want {
			t.Errorf("got\n%swant it to end with\n%s", &out, want)
		}
	}
}

func TestWatchNamesTheProgram(t *testing.T) {
	c := raftlock.Change{What: raftlock.Taken, Lock: "a", Owner: "uid:0@n1", Agent: "n1", Token: 7, PID: 12, Command: "billing"}
	if got, want := changeText(c), "a: held by billing (pid 12) of uid:0@n1, token 7"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
