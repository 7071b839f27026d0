package processes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// raftlock demo starts a working cluster, and writes a file that says where its agents
// are. When it is interrupted, it ends all of them. If a holder in this cluster is
// killed, its lock is free at once, as in any other.
func TestDemo(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	d := startDemo(t)

	var took []time.Duration
	for n := range trials(t, 2) {
		took = append(took, killHolder(d.cluster, fmt.Sprintf("demo-%d", n), spawn{}, false))
	}
	figure(t, "from the holder's kill to the next one's grant: %s", spread(took))
	storyOfTheLateWrite(t, d.openPage())

	send(t, d.process, unix.SIGINT)
	if !d.process.Exits(formTime) {
		t.Fatalf("the demo has not ended %s after its interrupt", formTime)
	}
	for _, pid := range d.pids {
		if err := unix.Kill(pid, 0); !errors.Is(err, unix.ESRCH) {
			t.Errorf("the agent with process id %d outlived the demo: %v", pid, err)
		}
	}
}

// The holder is paused, and goes on as soon as the page shows another one. That one has not written
// yet, but the late write is refused. The next paused holder loses the lock although most voters are dead.
func TestDemoRefusesALateWrite(t *testing.T) {
	needs.Long(t)
	p := startDemo(t).openPage()
	for range trials(t, 1) {
		before := p.Lock.Token
		p.until("a worker gets the lock", func() bool { return p.Lock.Token > before })
		late := p.Lock
		p.do("pause", late.Worker)
		p.until("the lock moves", func() bool { return p.Lock.Token > late.Token })
		p.do("restore", late.Worker)
		var i int
		p.until("the late write", func() bool {
			i = slices.IndexFunc(p.Book, func(e demoEntry) bool { return e.Token == late.Token })
			return i >= 0
		})
		if !p.Book[i].Refused {
			t.Fatalf("the write of %+v was accepted: the logbook has %+v", late, p.Book)
		}
	}
	// Without a quorum, nobody tells the page that a lease is over.
	p.until("a worker holds the lock", func() bool { return p.Lock.Worker != "" })
	p.do("pause", p.Lock.Worker)
	for _, voter := range []string{"n1", "n2", "n3"} {
		p.do("kill", voter)
	}
	p.until("the lease ends", func() bool { return p.Leader == "" && p.Lock.Worker == "" })
}

// An agent is cut off for 30 s while all CPUs are busy. The leader stays, and the lock passes on.
func TestDemoCutKeepsTheLeader(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	const cutTime = 30 * time.Second
	d := startDemo(t)
	p := d.openPage()
	p.until("the first write", func() bool { return len(p.Book) > 0 })
	for range 2 * runtime.NumCPU() {
		defer start(t, spawn{path: "/bin/sh", args: []string{"-c", "while :; do :; done"}, log: d.log}).Kill()
	}
	before := statusOf(t, d.agent("n1"))
	p.do("cut", "f1")
	for end := time.Now().Add(cutTime); time.Now().Before(end); {
		written := p.Book[0].Number
		p.until("the next write", func() bool {
			if p.Leader != before.LeaderName {
				t.Fatalf("%s led before the cut, and now %q does", before.LeaderName, p.Leader)
			}
			return p.Book[0].Number > written
		})
	}
	if after := statusOf(t, d.agent("n1")); after.Term != before.Term {
		t.Errorf("the term went from %d to %d", before.Term, after.Term)
	}
	if st, err := d.agent("f1").status(); err != nil || st.HasQuorum {
		t.Errorf("f1 is cut off, so it must answer and have no quorum: %+v, %v", st, err)
	}
}

// A demo is a running "raftlock demo" with its agents.
type demo struct {
	*cluster
	process *devagent.Process
	pids    []int // of the agents
	log     string
}

// startDemo starts a demo, and waits until its cluster is whole.
func startDemo(t *testing.T) *demo {
	t.Helper()
	c := emptyCluster(t)
	dir := filepath.Join(c.Dir, "demo")
	d := &demo{cluster: c, log: dir + ".log"}
	must(t, os.Mkdir(dir, 0o700))
	d.process = start(t, spawn{
		path: program(toolProgram), args: []string{"demo", "--voters", "5", "--forwarders", "2", "--dir", dir}, log: d.log,
	})
	t.Cleanup(func() {
		d.process.Stop(unix.SIGKILL)
		d.tell()
		d.end()
	})
	d.pids = join(d.cluster, d.process, filepath.Join(dir, "cluster.json"))
	d.whole(2*formTime, 5)
	return d
}

// join reads the demo's file, and makes the agents in it the agents of c.
func join(c *cluster, demo *devagent.Process, file string) (pids []int) {
	c.t.Helper()
	var told struct {
		Agents []struct {
			Name   string `json:"name"`
			PID    int    `json:"pid"`
			Socket string `json:"socket"`
		} `json:"agents"`
	}
	until(c.t, formTime, "the demo tells of its agents", func() error {
		if !demo.Running() {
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
		c.t.Cleanup(func() { _ = client.Close() })
		m := &devagent.Member{Name: one.Name, Agent: devagent.Agent{Socket: one.Socket, Client: client}}
		c.agents = append(c.agents, &agent{Member: m, c: c, foreign: true})
		pids = append(pids, one.PID)
	}
	return pids
}

// storyOfTheLateWrite has a step of the page's story played: the holder of a lock is paused, somebody
// else gets the lock and writes, and then the first one goes on and writes too. The workers are written
// in Go and in Python.
func storyOfTheLateWrite(t *testing.T, p *demoPage) {
	t.Helper()
	const lateWrite = 3
	p.post("story", fmt.Sprintf(`{"step":%d}`, lateWrite))
	p.until("the end of the story", func() bool { return p.Story.Step == lateWrite && !p.Story.Playing })
	// Two workers are written in each language, so three of them make both.
	writers, refused := map[string]bool{}, 0
	for _, e := range p.Book {
		writers[e.Worker] = true
		if e.Refused && e.Token < e.Highest {
			refused++
		}
	}
	if refused != 1 || len(writers) < 3 {
		t.Errorf("the logbook has %+v; the story said %q", p.Book, p.Story.Line)
	}
}
