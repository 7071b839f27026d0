package daemon

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/uds/limit"
)

// talker is a connection of JSON lines.
type talker struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func dialLines(t *testing.T, socket string) *talker {
	t.Helper()
	c, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return &talker{c, t, bufio.NewReader(c)}
}

func helloLine(name string) string {
	return fmt.Sprintf(`{"op":"hello","id":1,"key":"%32s","ttl_ms":3600000,"now":0}`, name)
}

// ask sends a line, and returns the token of the next message other than valid and reach. That must contain want.
func (c *talker) ask(line, want string) uint64 {
	c.t.Helper()
	_, _ = io.WriteString(c, line+"\n")
	for {
		got, err := c.in.ReadString('\n')
		var m struct {
			Op    string
			Token uint64
		}
		if err == nil && json.Unmarshal([]byte(got), &m) == nil && (m.Op == "valid" || m.Op == "reach") {
			continue
		}
		if !strings.Contains(got, want) {
			c.t.Fatalf("%.100s gets %q (%v), and not %s", line, got, err, want)
		}
		return m.Token
	}
}

func TestLinesUnderPolicy(t *testing.T) {
	r := underPolicy(t, `rules:
- locks: mine/*
  who: ME
  may: take
quotas:
- who: ME
  held: 1
  sessions: 1
`)
	c := dialLines(t, r.opt.Socket)
	c.ask(helloLine("first"), "welcome")
	c.ask(`{"op":"lock","id":2,"name":"theirs"}`, `"gone","id":2,"reason":"DENIED"`)
	c.ask(`{"op":"lock","id":3,"name":"mine/a"}`, "held")
	c.ask(`{"op":"lock","id":4,"name":"mine/b"}`, `"gone","id":4,"reason":"LIMIT"`)
	dialLines(t, r.opt.Socket).ask(helloLine("second"), `"bye","reason":"LIMIT"`)
}

func TestLinesAreCountedAndAudited(t *testing.T) {
	ctx, o, quiet, path := within(t), aloneWithMetrics(t), slog.New(slog.DiscardHandler), filepath.Join(t.TempDir(), "audit.log")
	var err error
	if o.Audit, err = audit.Open(path, quiet); err != nil {
		t.Fatal(err)
	}
	func() {
		defer o.Audit.Close()
		defer start(t, o)()
		c := dialLines(t, o.Socket)
		c.ask(helloLine("first"), "welcome")
		was := scrape(t, o.Socket)
		c.ask(`{"op":"lock","id":2,"nmae":"a"}`, "INVALID")
		token := c.ask(`{"op":"lock","id":3,"name":"a"}`, "held")
		c.ask(fmt.Sprintf(`{"op":"unlock","id":3,"token":%d}`, token), "RELEASED")

		// A holder that obeys a revocation has released the lock. Watchers are not told that it was taken away.
		token = c.ask(`{"op":"lock","id":4,"name":"b"}`, "held")
		r := &ruled{t: t}
		changes, err := api.NewRaftLockClient(r.connect(o.Socket)).Watch(ctx, &api.WatchRequest{})
		if err == nil {
			_, err = changes.Recv()
		}
		if err == nil {
			_, err = api.NewAdminClient(r.connect(o.AdminSocket)).ForceRelease(ctx, &api.ForceReleaseRequest{Lock: "b"})
		}
		if err != nil {
			t.Fatal(err)
		}
		c.ask("", `"revoked","id":4`)
		c.ask(fmt.Sprintf(`{"op":"unlock","id":4,"token":%d}`, token), "RELEASED")
		for freed := false; !freed; {
			told, err := changes.Recv()
			if err != nil {
				t.Fatal(err)
			}
			for _, x := range told.Changes {
				if freed = x.What == api.Change_WHAT_FREED; freed && x.Reason != api.Reason_REASON_CANCELLED {
					t.Errorf("a watcher is told %v", x)
				}
			}
		}
		moved(t, o.Socket, was, map[string]float64{
			`lock_acquire_total{outcome="granted"}`: 2, `lock_acquire_total{outcome="refused"}`: 1, `lock_release_total{how="released"}`: 2,
		})
	}()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(text)) {
		var e audit.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Errorf("%s: %v", line, err)
		}
		if e.What != audit.Forced {
			got = append(got, e.What+" "+e.Lock)
		}
	}
	if want := []string{"refused ", "took a", "released a", "took b", "released b"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, and not %q", got, want)
	}
}

// Unfinished lines count as the user's memory. The connections that have them are closed, and a holder notices nothing.
func TestLinesAtTheMemoryLimit(t *testing.T) {
	needs.Long(t)
	o := alone(t)
	defer start(t, o)()
	holder := dialLines(t, o.Socket)
	holder.ask(helloLine("holder"), "welcome")
	token := holder.ask(`{"op":"lock","id":2,"name":"a"}`, "held")

	dialLines(t, o.Socket).ask("{"+strings.Repeat(" ", 8<<20), "longer than 8 MiB")

	const size, counted = 7 << 20, 4 * 7 << 20
	unfinished, closed := []byte(helloLine("")+"\n"+strings.Repeat(" ", size)), make(chan struct{}, 16)
	for i := range limit.MemoryDefault*3/2/counted + 2 {
		c := dialLines(t, o.Socket)
		copy(unfinished, helloLine(fmt.Sprint(i)))
		_, _ = c.Write(unfinished)
		go func() {
			if _, err := io.Copy(io.Discard, c); !os.IsTimeout(err) {
				closed <- struct{}{}
			}
		}()
	}
	select {
	case <-closed:
	case <-within(t).Done():
		t.Fatal("no connection was closed")
	}
	holder.ask(fmt.Sprintf(`{"op":"unlock","id":2,"token":%d}`, token), "RELEASED")
}
