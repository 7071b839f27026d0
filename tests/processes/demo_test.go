package processes

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// raftlock demo starts a working cluster, and writes a file that says where its agents
// are. When it is interrupted, it ends all of them. If a holder in this cluster is
// killed, its lock is free at once, as in any other.
func TestDemo(t *testing.T) {
	needs.Long(t)
	dir := runPath("demo")
	log, err := os.Create(runPath("demo.log"))
	must(t, err)
	defer func() { _ = log.Close() }()
	demo := home.start(t, spawn{
		path: program(toolProgram), args: []string{"demo", "--voters", "5", "--forwarders", "2", "--dir", dir}, log: log,
	})
	defer demo.kill()
	c := &cluster{t: t, dir: dir}
	t.Cleanup(func() {
		c.tell()
		c.end()
	})
	pids := join(c, demo, filepath.Join(dir, "cluster.json"))
	c.whole(2*formTime, 5)

	var took []time.Duration
	for n := range trials(t, 2) {
		took = append(took, killHolder(c, fmt.Sprintf("demo-%d", n), spawn{}, false))
	}
	figure(t, "from the holder's kill to the next one's grant: %s", spread(took))
	lateWriteIsRefused(t, runPath("demo.log"))

	demo.signal(t, unix.SIGINT)
	select {
	case <-demo.done:
	case <-time.After(formTime):
		t.Fatalf("the demo has not ended %s after its interrupt", formTime)
	}
	for _, pid := range pids {
		if err := unix.Kill(pid, 0); !errors.Is(err, unix.ESRCH) {
			t.Errorf("the agent with process id %d outlived the demo: %v", pid, err)
		}
	}
}

// join reads the demo's file, and makes the agents in it the agents of c.
func join(c *cluster, demo *process, file string) (pids []int) {
	c.t.Helper()
	var told struct {
		Agents []struct {
			Name   string `json:"name"`
			PID    int    `json:"pid"`
			Socket string `json:"socket"`
		} `json:"agents"`
	}
	until(c.t, formTime, "the demo tells of its agents", func() error {
		if !demo.running() {
			c.t.Fatal("the demo has ended by itself")
		}
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			return err
		}
		must(c.t, err)
		return json.Unmarshal(text, &told)
	})
	if len(told.Agents) != 7 {
		c.t.Fatalf("%s tells of %d agents", file, len(told.Agents))
	}
	for _, one := range told.Agents {
		client, err := raftlock.NewClient(raftlock.WithSocket(one.Socket))
		must(c.t, err)
		c.agents = append(c.agents, &agent{c: c, name: one.Name, socket: one.Socket, client: client, foreign: true})
		pids = append(pids, one.PID)
	}
	return pids
}

// lateWriteIsRefused opens the page of the demo, and has a step of its story played: the holder of
// a lock is paused, somebody else gets the lock and writes, and then the first one goes on and
// writes too. The workers are written in Go and in Python.
func lateWriteIsRefused(t *testing.T, log string) {
	t.Helper()
	const lateWrite = 3
	var link string
	until(t, formTime, "the demo tells of its page", func() error {
		text, err := os.ReadFile(log)
		if link = regexp.MustCompile(`http://127\.0\.0\.1:\d+/\w+/`).FindString(string(text)); err == nil && link == "" {
			err = fmt.Errorf("it says %q", text)
		}
		return err
	})
	client := &http.Client{Timeout: 3 * formTime, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(_ context.Context, network, address string) (c net.Conn, err error) {
			home.do(func() { c, err = net.Dial(network, address) }) // the demo is in the network of this thread
			return c, err
		},
	}}
	states, err := client.Get(link + "state")
	must(t, err)
	defer states.Body.Close()
	answer, err := client.Post(link+"story", "application/json", strings.NewReader(fmt.Sprintf(`{"step":%d}`, lateWrite)))
	must(t, err)
	_ = answer.Body.Close()
	if answer.StatusCode != http.StatusNoContent {
		t.Fatal(answer.Status)
	}
	var state struct {
		Book []struct {
			Worker         string
			Token, Highest uint64
			Refused        bool
		}
		Story struct {
			Step    int
			Playing bool
			Lines   []string
		}
	}
	lines := bufio.NewScanner(states.Body)
	lines.Buffer(nil, 1<<20)
	for state.Story.Step != lateWrite || state.Story.Playing {
		if !lines.Scan() {
			t.Fatalf("the page's stream has ended: %v; the story is at %+v", lines.Err(), state.Story)
		}
		if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
			must(t, json.Unmarshal([]byte(data), &state))
		}
	}
	// Two workers are written in each language, so three of them make both.
	writers, refused := map[string]bool{}, 0
	for _, e := range state.Book {
		writers[e.Worker] = true
		if e.Refused && e.Token < e.Highest {
			refused++
		}
	}
	if refused != 1 || len(writers) < 3 {
		t.Errorf("the logbook has %+v; the story said %q", state.Book, state.Story.Lines)
	}
}
