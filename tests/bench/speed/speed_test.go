package main

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// programVariable makes the test's binary the program.
const programVariable = "RAFTLOCK_SPEED_TEST"

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, "--data-dir") { // stands in for an agent that never becomes ready
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, syscall.SIGTERM)
		<-signals
		return
	}
	if os.Getenv(programVariable) != "" || os.Getenv(applicationsVariable) != "" {
		main()
	}
	needs.OnlyPackage(m, "benchmarks")
	os.Exit(m.Run())
}

// command is the program as a process of its own, which a test may interrupt.
func command(t *testing.T, dir string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append([]string{"-dir", dir}, args...)...)
	cmd.Env = append(os.Environ(), programVariable+"=1")
	return cmd
}

func TestEveryLineIsPrinted(t *testing.T) {
	needs.Long(t)
	sidecar, err := buildSidecar(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, args := range map[string]string{ // short names, because they are part of the sockets' paths
		"builds": "-clients 1,17 -share 16 -contenders 2 -beside none -before " + filepath.Dir(sidecar),
		"keys":   "-clients 1 -contenders 2 -measure acquire,hand-offs -encrypt -voters 3 -beside none -before " + filepath.Dir(sidecar),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			everyLineIsPrinted(t, append(strings.Fields(args), "-sidecar", sidecar, "-duration", "40ms", "-rounds", "1"))
		})
	}
}

func TestOverloadIsPlotted(t *testing.T) {
	var curves []*curve
	for _, name := range []string{"a & b", "c"} {
		c := &curve{name: name, capacities: []float64{100}}
		for range factors {
			c.points = append(c.points, []point{{rate: 50, goodput: 0.5}})
		}
		c.points[1] = nil // the leader changed
		curves = append(curves, c)
	}
	var drawn struct {
		Lines []struct {
			Points string `xml:"points,attr"`
		} `xml:"polyline"`
	}
	if err := xml.Unmarshal(plot(curves), &drawn); err != nil || len(drawn.Lines) != 2 || !strings.HasSuffix(drawn.Lines[0].Points, " 490,145") {
		t.Errorf("half of the capacity is drawn as %+v: %v", drawn, err)
	}
	if row := overloadRows(curves)[1]; row[4] != "0.50" || row[5] != "50" {
		t.Errorf("the first row is %v", row)
	}
}

func everyLineIsPrinted(t *testing.T, args []string) {
	dir := t.TempDir()
	cmd := command(t, dir, args...)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s%s", err, out, complaints.String())
	}
	opt, err := parse(args, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range plan(opt, "") {
		r := result{measurement: m}
		for i := range m.figures {
			other := `(\d+(\.\d+)? +\| (\d+(\.\d+)?(e-\d+)?|-)|- +\| -) +`
			line := `(?m)^\| ` + regexp.QuoteMeta(r.name(i)) + ` +\| \d+(\.\d+)? +\| ` + other + `\|$`
			if !regexp.MustCompile(line).Match(out) {
				t.Errorf("no line like %s", line)
			}
		}
	}
	if t.Failed() {
		t.Logf("%s", out)
	}
	nothingIsLeft(t, dir)
}

func TestItLeavesNothingBehind(t *testing.T) {
	for name, c := range map[string]struct {
		signal os.Signal
		tidy   bool
	}{
		"interrupted": {os.Interrupt, true},
		"killed":      {syscall.SIGKILL, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			cmd := command(t, dir, "-sidecar", os.Args[0], "-beside", "none", "-measure", "acquire")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			eventually(t, "it starts processes", func() bool { return len(processesOf(t, dir)) > votersDefault })
			if err := cmd.Process.Signal(c.signal); err != nil {
				t.Fatal(err)
			}
			if err := cmd.Wait(); err == nil {
				t.Error("it says that all went well")
			}
			eventually(t, "all its processes end", func() bool { return len(processesOf(t, dir)) == 0 })
			if c.tidy {
				nothingIsLeft(t, dir)
			}
		})
	}
}

func nothingIsLeft(t *testing.T, dir string) {
	t.Helper()
	left, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range left {
		t.Errorf("%s is left", f.Name())
	}
	if n := len(processesOf(t, dir)); n > 0 {
		t.Errorf("%d processes are left", n)
	}
}

// processesOf are the processes that have dir in their command or environment.
func processesOf(t *testing.T, dir string) (out []string) {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		for _, file := range []string{"cmdline", "environ"} {
			text, err := os.ReadFile(filepath.Join(p, file))
			if err == nil && bytes.Contains(text, []byte(dir)) {
				out = append(out, p)
				break
			}
		}
	}
	return out
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	late := time.After(startTimeout)
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for !done() {
		select {
		case <-again.C:
		case <-late:
			t.Fatalf("not in %v: %s", startTimeout, what)
		}
	}
}

func TestFlagsAreRefused(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for name, args := range map[string]string{
		"no client":      "-clients 0",
		"not a number":   "-clients 1,many",
		"too many":       "-clients 1025",
		"no duration":    "-duration 0s",
		"negative rtt":   "-rtt -1ms",
		"even voters":    "-voters 4",
		"huge rtt":       "-rtt 2s",
		"nobody shares":  "-share 0",
		"no round":       "-rounds 0",
		"something else": "more",
		"no such part":   "-measure all",
		"no such place":  "-at home",
		"no such peer":   "-beside chubby",
		"a peer twice":   "-beside etcd,etcd",
		"no Redis":       "-beside redlock",
		"no effect":      "-features audit -voters 3",
		"bad pattern":    "-features audit -rows (",
		"only a source":  "-features audit -before-source .",
		"not built":      "-features audit,python",
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := parse(strings.Fields(args), io.Discard); err == nil {
				t.Errorf("%s was taken", args)
			}
		})
	}
}

func TestClustersTakeTurnsAtGoingFirst(t *testing.T) {
	clusters := []*cluster{{name: "a"}, {name: "bb"}, {name: "ccc"}}
	var order []string
	r := &result{samples: make([][]load.Sample, len(clusters)), measurement: measurement{
		figures: []figure{holderFigures[0]},
		measure: func(_ context.Context, c *cluster) (load.Sample, error) {
			if order = append(order, c.name); len(order) == 8 {
				return load.Sample{}, io.EOF
			}
			return load.Sample{Ops: 1, Pause: time.Millisecond * time.Duration(len(c.name))}, nil
		},
	}}
	for round, want := range []error{nil, nil, io.EOF} {
		if err := r.measureEach(t.Context(), clusters, round, io.Discard); !errors.Is(err, want) {
			t.Fatalf("round %d: %v, want %v", round, err, want)
		}
	}
	if got := strings.Join(order, " "); got != "a bb ccc bb ccc a ccc a" {
		t.Errorf("the order is %s", got)
	}
	// The round that failed has a sample of ccc, and none of a to compare it with.
	if got := strings.Join(r.cells(holderFigures[0]), " | "); got != "1.0 (1.0-1.0) | 2.0 (2.0-2.0) | 0.50 | 3.0 (3.0-3.0) | 0.33" {
		t.Errorf("the row is %s", got)
	}
}

func TestARowIsSlowerByItsShareOfSlowTurns(t *testing.T) {
	cost := func(servers, client, elapsed float64) load.Cost {
		return load.Cost{Micros: load.Use{Servers: servers, Client: client}, Elapsed: elapsed}
	}
	old := cost(5, 100, 100)
	for name, c := range map[string]struct {
		now  []load.Cost
		want float64
	}{
		"within a tenth":  {[]load.Cost{cost(5, 109, 190), old}, 0},
		"one outlier":     {[]load.Cost{cost(5, 900, 900), old, old, old}, 0.25},
		"the client":      {[]load.Cost{cost(5, 111, 100)}, 1},
		"the servers":     {[]load.Cost{cost(20, 80, 100)}, 1},
		"idle servers":    {[]load.Cost{cost(9, 100, 100)}, 0},
		"a wait, not CPU": {[]load.Cost{cost(5, 100, 210)}, 1},
	} {
		both := costs{{side: ours}: c.now, {side: before}: slices.Repeat([]load.Cost{old}, len(c.now))}
		if got := both.slower("", 0); got != c.want {
			t.Errorf("%s: the share is %v, want %v", name, got, c.want)
		}
	}
}

func TestPacketsAreDelayed(t *testing.T) {
	needs.Programs(t, "ip")
	if !needs.Root(t, "the benchmark's network is not delayed") {
		return
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		needs.LeaveOut(t, "/dev/net/tun")
	}
	runtime.LockOSThread() // never unlocked, so that nothing else runs in the namespace
	const want = 10 * time.Millisecond
	stop, err := delayLoopback(want)
	if err != nil {
		t.Fatal(err)
	}
	got, err := roundTrip()
	if err = errors.Join(err, stop()); err != nil || got < want {
		t.Errorf("a round trip takes %v, want at least %v; %v", got, want, err)
	}
}

func TestASingleClientIsNotAtTheLeader(t *testing.T) {
	c := &cluster{voters: votersDefault}
	for _, address := range strings.Fields("a b c d e forwarder") {
		c.servers = append(c.servers, &server{address: address})
	}
	for p, want := range map[place]string{
		everywhere: "b c d e forwarder a", atVoter: "b", atLeader: "a", atForwarder: "forwarder",
	} {
		if got := strings.Join(c.addresses(p, c.servers[0]), " "); got != want {
			t.Errorf("at %s: got %s, want %s", p, got, want)
		}
	}
}

func TestMedian(t *testing.T) {
	if got := median([]int{5, 1, 3, 9}); got != 3 {
		t.Errorf("median is %d", got)
	}
}

func TestLeadersThatMoveAreMeasuredAgain(t *testing.T) {
	other := errors.New("something else")
	for name, c := range map[string]struct {
		answers []error
		want    error
		calls   int
	}{
		"steady":        {[]error{nil}, nil, 1},
		"moved once":    {[]error{errLeaderChanged, nil}, nil, 2},
		"failed":        {[]error{fmt.Errorf("x: %w", other)}, other, 1},
		"moves and how": {[]error{errLeaderChanged, errLeaderChanged, errLeaderChanged, errLeaderChanged, errLeaderChanged}, errLeaderChanged, triesMax},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls := 0
				_, err := repeatIfLeaderChanged(t.Context(), io.Discard, func() (load.Sample, error) {
					calls++
					return load.Sample{}, c.answers[calls-1]
				})
				if !errors.Is(err, c.want) || calls != c.calls {
					t.Errorf("%v after %d calls", err, calls)
				}
			})
		})
	}
}
