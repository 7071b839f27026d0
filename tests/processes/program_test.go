package processes

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// takesAs takes a lock with the Go client, and holds it until release is called or the test ends.
func (a *agent) takesAs(t *testing.T, lock string, opts ...raftlock.Option) (release func()) {
	t.Helper()
	client, err := raftlock.NewClient(append(opts, raftlock.WithSocket(a.Socket), raftlock.WithGrace(0))...)
	must(t, err)
	release = func() { _ = client.Close() }
	t.Cleanup(release)
	_, err = client.Lock(t.Context(), lock)
	must(t, err)
	return release
}

// showsProgram checks that a new session has its name.
func (a *agent) showsProgram(t *testing.T) {
	t.Helper()
	const want = "checkout"
	defer a.takesAs(t, "named", raftlock.WithProgramName(want))()
	if l, err := a.get("named"); err != nil || l.Command != want {
		t.Errorf("%s shows the command %q, want %q: %v", a.Name, l.Command, want, err)
	}
}

// Programs take locks at one agent, and the CLI of another one names them.
func TestHoldersHaveTheirProgramsNames(t *testing.T) {
	c := usual(t)
	a, reader := c.agents[0], c.agents[1]
	a.takesAs(t, "program/option", raftlock.WithProgramName("checkout"))
	a.takesAs(t, "program/hidden", raftlock.WithProgramName(""))
	a.takesAs(t, "program/strange", raftlock.WithProgramName("\x1b\xff"+strings.Repeat("x", 1<<17)))
	a.takesAs(t, "program/default")
	self, err := os.Executable()
	must(t, err)

	conn, err := net.Dial("unix", a.Socket)
	must(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, `{"op":"hello","id":1,"key":"%032d","ttl_ms":60000,"now":0}
{"op":"program","name":"lines\ud800%s"}
{"op":"lock","id":2,"name":"program/lines"}
`, clock(), strings.Repeat(" ", 1<<17))
	must(t, err)
	defer fmt.Fprintln(conn, `{"op":"close"}`)
	for in := bufio.NewScanner(conn); !strings.Contains(in.Text(), `"held"`); {
		if !in.Scan() {
			t.Fatalf("the connection has ended: %v", in.Err())
		}
	}

	service := []string{"OTEL_SERVICE_NAME=billing"}
	a.typesWith(t, service, "run", "--anonymous", "program/anonymous", "--", "sleep", "1h")
	until(t, formTime, "the job has its lock", func() error { return someHeld(a, "program/anonymous", true) })

	pid, rows := strconv.Itoa(os.Getpid()), reader.types(t, "ls", "program/").exits(0)
	var got []string
	for row := range strings.Lines(rows) {
		cells := strings.Fields(row)
		got = append(got, cells[0]+" "+strings.Join(cells[len(cells)-2:], " "))
	}
	want := []string{
		"NAME PID COMMAND",
		"program/anonymous - -",
		"program/default " + pid + " " + cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), filepath.Base(self)),
		"program/hidden " + pid + " -",
		"program/lines " + pid + " lines",
		"program/option " + pid + " checkout",
		"program/strange " + pid + " " + strings.Repeat("x", 64),
	}
	if !slices.Equal(got, want) {
		t.Errorf("ls prints\n%swant %q", rows, want)
	}
	if text := reader.types(t, "get", "program/option").exits(0); !strings.Contains(text, "\ncommand:  checkout\n") {
		t.Errorf("get prints\n%s", text)
	}
}

func TestLogHasOneNameForAProcess(t *testing.T) {
	a := usual(t).agents[0]
	a.takesAs(t, "one-name", raftlock.WithProgramName("shop"))
	client, err := raftlock.NewClient(raftlock.WithSocket(a.Socket), raftlock.WithProgramName("shop"))
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // only a slow acquire is logged
	defer cancel()
	if _, err := client.Lock(ctx, "one-name"); err == nil {
		t.Fatal("the lock was granted twice")
	}
	until(t, formTime, "the wait is logged", func() error {
		return a.hasLogged(fmt.Sprintf(" holder_pid=%d holder_command=shop ", os.Getpid()), fmt.Sprintf(" pid=%d command=shop ", os.Getpid()))
	})
}

// Each way of asking for a busy lock names its holder in the same words, and so does the history.
func TestBusyErrorsNameTheProgram(t *testing.T) {
	c := usual(t)
	a, other := c.agents[0], c.agents[1]
	client, err := raftlock.NewClient(raftlock.WithSocket(other.Socket))
	must(t, err)
	defer client.Close()
	for lock, program := range map[string]string{"busy/named": "checkout", "busy/hidden": ""} {
		a.takesAs(t, lock, raftlock.WithProgramName(program))
		l, err := a.get(lock)
		must(t, err)
		want := fmt.Sprintf("%q with token %d in exclusive mode", l.Owner, l.Token)
		if program != "" {
			want = fmt.Sprintf("%q (pid %d) of %s", program, os.Getpid(), want)
		}
		_, try := client.TryLock(t.Context(), lock)
		_, plainTry := client.Acquire(t.Context(), raftlock.PlainAcquire{Lock: lock, Owner: "try"})
		_, plainWait := client.Acquire(t.Context(), raftlock.PlainAcquire{Lock: lock, Owner: "wait", Wait: 100 * time.Millisecond})
		for _, err := range []error{try, plainTry, plainWait} {
			if text := fmt.Sprint(err); !strings.Contains(text, "by "+want) && !strings.Contains(text, ": "+want) {
				t.Errorf("got %q, want the holder %s", text, want)
			}
		}
		if rows := other.types(t, "history", lock).exits(0); !strings.Contains(rows, "still held  "+cmp.Or(program, "-")+"\n") {
			t.Errorf("history prints\n%s", rows)
		}
	}
}

func TestATimeoutBehindAMinimumTimeSaysSo(t *testing.T) {
	a := usual(t).agents[0]
	a.types(t, "run", "--try", "--hold-at-least", "1m", "busy/kept", "--", "true").exits(0)
	defer func() {
		a.types(t, "admin", "force-release", "--now", "--yes", "--admin-socket", a.AdminSocket, "busy/kept").exits(0)
	}()
	client, err := raftlock.NewClient(raftlock.WithSocket(a.Socket))
	must(t, err)
	defer client.Close()
	_, err = client.Acquire(t.Context(), raftlock.PlainAcquire{Lock: "busy/kept", Owner: "wait", Wait: 100 * time.Millisecond})
	if !strings.Contains(fmt.Sprint(err), "minimum time of a holder that is gone") {
		t.Errorf("got %v", err)
	}
}
