package processes

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/processes/fire"
	"github.com/raftlock/raftlock/tests/released"
)

// Seven agents, five of them voters, each in its own network namespace, are killed,
// stopped, cut off and restarted. Meanwhile clients compete for locks. Package fire
// checks what the clients have written down. With RAFTLOCK_FIRE=8h it does this for a night.
func TestUnderFire(t *testing.T) {
	needs.Only(t, "ci-search", "search")
	seed := uint64(number(t, "RAFTLOCK_SEED", int(time.Now().UnixNano()&(1<<40-1))))
	long := span(t, "RAFTLOCK_FIRE", 45*time.Second)
	fmt.Printf("%s: RAFTLOCK_SEED=%d draws these faults again; processes take their own time\n", t.Name(), seed)
	f := &underFire{
		cluster: newCluster(t, plan{agents: 7, expect: 5, apart: true}),
		random:  rand.New(rand.NewPCG(seed, 0)), began: clock(), strikes: map[string]int{}, had: map[*agent]bool{},
	}
	f.small = []*agent{f.agents[0], f.agents[3]}
	for _, a := range f.small {
		data := a.data()
		must(t, os.Mkdir(data, 0o700))
		must(t, unix.Mount("tmpfs", data, "tmpfs", 0, "size=64m"))
		t.Cleanup(func() { must(t, unix.Unmount(data, unix.MNT_DETACH)) })
	}
	if seed%2 == 1 {
		needs.Long(t)
		old := released.Previous()
		f.oldPrograms = old.Programs(t, root)
		fmt.Println("agents of", old.Version, "and of this tree run together: each start of an agent changes its program")
	}
	if seed%4 >= 2 {
		fmt.Println("voters are replaced when they have been away for 5s")
	}
	for _, a := range f.agents {
		a.alternates = seed%2 == 1
		if seed%4 >= 2 {
			a.news = []string{"--replace-after", "5s"}
		}
	}
	if cageable {
		f.caged = []*agent{f.agents[1], f.agents[5]}
		for _, a := range f.caged {
			a.cage = &cage{}
		}
	}
	f.store = newStore(t, filepath.Join(f.Dir, "store"))
	t.Cleanup(func() {
		for _, x := range f.customers {
			x.kill()
		}
	})
	f.formInHalves()
	for over := clock() + long; clock() < over && !t.Failed(); {
		f.round(min(over-clock(), roundTime))
	}
	figure(t, "%s", f.summary())
	for _, n := range nemeses {
		if long > 20*time.Minute && f.strikes[n.name] == 0 && !t.Failed() {
			t.Errorf("%s never struck", n.name)
		}
	}
}

// roundTime is the length of a round. Each round has its own history, and its own names
// for locks.
const roundTime = 2 * time.Minute

// healTime is how long the cluster may take to heal. It is far longer than necessary,
// because a machine can be too busy for elections, and that breaks no promise.
const healTime = 5 * time.Minute

// underFire is a cluster together with the clients and faults that it must withstand.
type underFire struct {
	*cluster
	random    *rand.Rand
	began     time.Duration
	rounds    int
	customers []*customer // the clients of this round, also those that were killed
	quiet     []fire.Span
	store     *store
	// had are the agents that a fault has hit in this episode. Other faults do not choose
	// them.
	had map[*agent]bool
	// small are the agents that have a small disk of their own, which can be filled.
	small []*agent
	// caged are the agents whose disk can be made to fail, and whose wall clock can be
	// changed.
	caged []*agent
	// highest is the highest token of earlier rounds.
	highest uint64

	strikes                               map[string]int
	operations, grants, stops, violations int
}

func (f *underFire) tellf(format string, args ...any) {
	fmt.Printf("%8.1fs %s\n", (clock() - f.began).Seconds(), fmt.Sprintf(format, args...))
}

// formInHalves starts all agents while the network is cut into two halves. Neither half
// may form a cluster. When the network is healed, both together must form one.
func (f *underFire) formInHalves() {
	f.net.split(f.t, []int{0, 1, 2, 5})
	for _, a := range f.agents {
		a.start()
	}
	for over := clock() + 5*time.Second; clock() < over; pass(time.Second) {
		for _, a := range f.agents {
			if st, err := a.status(); err == nil && st.ClusterID != "" {
				f.t.Fatalf("%s made a cluster of a half: %+v", a.Name, st)
			}
		}
	}
	f.net.heal(f.t)
	f.whole(2*formTime, 5)
	f.tellf("one cluster")
}

// round starts the clients, injects faults for the given time, ends the clients, and
// checks what they have written down.
func (f *underFire) round(long time.Duration) {
	f.rounds++
	f.customers, f.quiet = nil, nil
	prefix := fmt.Sprintf("round-%d/", f.rounds)
	for _, a := range f.agents {
		f.send(a, sessionClient, prefix)
	}
	for i, kind := range []string{pythonClient, plainClient, toolClient} {
		f.send(f.agents[(f.rounds+2*i)%len(f.agents)], kind, prefix)
	}
	for over := clock() + long; clock() < over; {
		f.calm()
		f.episode()
	}
	f.calm()
	for _, x := range f.customers {
		if x.proc.Running() {
			x.leave()
		}
	}
	f.serves()
	f.nothingIsLeft(prefix)
	f.judge()
}

// send starts a client that uses the given agent.
func (f *underFire) send(a *agent, kind, prefix string) {
	name := fmt.Sprintf("client%d", len(f.customers))
	// With the longer TTL, sessions survive elections. And if such a client is killed and
	// its locks are free soon, the end of its lease cannot be the reason.
	ttl := 2 * time.Second
	if f.random.IntN(2) == 0 {
		ttl = 10 * time.Second
	}
	f.customers = append(f.customers, a.customer(load{
		Name: name, Kind: kind, Log: filepath.Join(f.Dir, name+".log"), Prefix: prefix, Hot: 4, Cold: 200,
		TTL: ttl, Workers: 5, Pause: 50 * time.Millisecond, Seed: f.random.Uint64(),
		Store: filepath.Join(f.Dir, "store"),
	}))
}

// episode injects one to three faults at the same time, and heals them after a while.
func (f *underFire) episode() {
	clear(f.had)
	var heal []func()
	var names []string
	for range 1 + f.random.IntN(3) {
		n := nemeses[f.random.IntN(len(nemeses))]
		if h := n.strike(f); h != nil {
			f.strikes[n.name]++
			heal, names = append(heal, h), append(names, n.name)
		}
	}
	if len(heal) == 0 {
		return
	}
	f.tellf("%s", strings.Join(names, "; "))
	f.pass(500*time.Millisecond, 6*time.Second)
	for _, h := range slices.Backward(heal) {
		h()
	}
	f.serves()
}

func (f *underFire) pass(least, most time.Duration) {
	pass(least + time.Duration(f.random.Int64N(int64(most-least))))
}

// calm is a time without faults in the cluster. Only clients are killed or stopped.
func (f *underFire) calm() {
	from := clock()
	for range 2 {
		f.pass(500*time.Millisecond, 2*time.Second)
		x := f.customers[f.random.IntN(len(f.customers))]
		if !x.proc.Running() {
			continue
		}
		if f.random.IntN(2) == 0 {
			f.strikes["kill a client"]++
			x.kill()
			f.send(x.at, x.Kind, x.Prefix)
			continue
		}
		f.strikes["stop a client"]++
		devagent.Suspend(f.t, x.proc.PID())
		f.pass(0, 4*time.Second)
		send(f.t, x.proc, unix.SIGCONT)
	}
	f.quiet = append(f.quiet, fire.Span{From: from, To: clock()})
}

// serves waits until all agents serve one cluster again. If an agent has ended by itself,
// it is started again, as an init system would do. But if it has panicked, the test
// fails.
func (f *underFire) serves() {
	f.t.Helper()
	until(f.t, healTime, "all serve again after the faults", func() error {
		var all []error
		for _, a := range f.agents {
			if !a.up() {
				f.revive(a)
			}
			st, err := a.status()
			if err == nil {
				err = f.cluster.serves(st, 5)
			}
			if err != nil {
				all = append(all, fmt.Errorf("%s: %w", a.Name, err))
			}
		}
		return errors.Join(all...)
	})
}

func (f *underFire) revive(a *agent) {
	const logTail = 6 << 10
	text := []byte(a.Log())
	text = bytes.TrimSpace(text[max(0, len(text)-logTail):])
	if bytes.Contains(text, []byte("\ngoroutine ")) {
		f.t.Fatalf("%s panicked:\n%s", a.Name, text)
	}
	f.stops++
	f.tellf("%s had ended by itself: %s", a.Name, text[bytes.LastIndexByte(text, '\n')+1:])
	a.start()
}

// nothingIsLeft checks that no lock is left after the clients have ended: their sessions
// end with them, and the locks with the sessions.
func (f *underFire) nothingIsLeft(prefix string) {
	f.t.Helper()
	up := slices.DeleteFunc(slices.Clone(f.agents), func(a *agent) bool { return !a.up() })
	until(f.t, formTime, "the locks of clients that are gone are free", func() error {
		left, _, err := up[f.random.IntN(len(up))].list(prefix)
		if err == nil && len(left) > 0 {
			err = fmt.Errorf("left: %+v", left)
		}
		return err
	})
}

// judge checks the round's history.
func (f *underFire) judge() {
	f.t.Helper()
	h, err := history(f.customers)
	must(f.t, err)
	h.Quiet = f.quiet
	found := fire.Check(h, f.highest, fire.Bounds{Watched: 5 * time.Second, Slack: 5 * time.Second})
	grants := 0
	for _, a := range h.Acquires {
		f.highest = max(f.highest, a.Token)
		if a.Token != 0 {
			grants++
		}
	}
	if grants == 0 {
		f.t.Error("nothing was granted")
	}
	f.operations += len(h.Acquires) + len(h.Reads)
	f.grants += grants
	f.violations += len(found)
	for _, v := range found[:min(len(found), 20)] {
		f.t.Errorf("%v\n%s", v, f.around(v))
	}
	f.tellf("%s", f.summary())
	if len(found) > 0 {
		return // keep the logs, because they are needed to find the reason
	}
	for _, x := range f.customers {
		must(f.t, os.RemoveAll(x.Log)) // no error if there is none: the client may have been killed too early
	}
	for _, a := range f.agents {
		must(f.t, os.Truncate(a.LogFile, 0))
	}
}

// around returns what the clients have written about a violation's lock, within three
// seconds of the violation.
func (f *underFire) around(v fire.Violation) string {
	type said struct {
		fire.Line
		text string
	}
	var all []said
	for _, x := range f.customers {
		log, err := os.ReadFile(x.Log)
		if err != nil {
			continue
		}
		ours := map[int]bool{}
		for text := range strings.Lines(string(log)) {
			l := said{text: x.Name + " " + text}
			if err := json.Unmarshal([]byte(text), &l.Line); err != nil {
				continue
			}
			ours[l.Op] = ours[l.Op] || l.Lock == v.Lock
			if ours[l.Op] && max(l.At-v.At, v.At-l.At) < 3*time.Second {
				all = append(all, l)
			}
		}
	}
	slices.SortFunc(all, func(a, b said) int { return cmp.Compare(a.At, b.At) })
	var b strings.Builder
	for _, l := range all {
		b.WriteString(l.text)
	}
	return b.String()
}

func (f *underFire) summary() string {
	var faults []string
	for _, name := range slices.Sorted(maps.Keys(f.strikes)) {
		faults = append(faults, fmt.Sprintf("%d x %s", f.strikes[name], name))
	}
	return fmt.Sprintf("%s under fire: %d operations, %d grants, %d violations; %d writes, %d of them refused for their tokens; agents ended by themselves %d times; faults: %s",
		(clock() - f.began).Round(time.Second), f.operations, f.grants, f.violations,
		f.store.writes.Load(), f.store.stale.Load(), f.stops, strings.Join(faults, ", "))
}
