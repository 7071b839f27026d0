package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// options has the values of the flags.
type options struct {
	duration     time.Duration
	rounds       int
	rtt          time.Duration
	clients      []int
	share        int
	contenders   []int
	parts        []part
	places       []place
	beside       []string
	voters       int
	encrypt      bool
	overload     string
	sidecar      string
	cli          string
	before       string
	beforeSource string
	programs     string
	dir          string
	features     []feature
	rows         *regexp.Regexp
	seed         uint64
}

// timerSlack is by how much the kernel may delay timers. Agents set it for themselves, because Go programs that wait for a
// disk then need less CPU time. To be fair, all processes inherit it here, also those of etcd.
const timerSlack = time.Millisecond

// clientsMax bounds the clients of a measurement.
const clientsMax = 1024

// rttMax is the longest round trip that RaftLock supports with its default settings.
const rttMax = 300 * time.Millisecond

func main() { os.Exit(program(os.Args[1:], os.Stdout, os.Stderr)) }

// program does the work of main. The test calls it too.
func program(args []string, out, complaints io.Writer) int {
	if os.Getenv(applicationsVariable) != "" {
		return exitCode(load.Serve(os.Stdin, out, raftlockProgram), complaints)
	}
	opt, err := parse(args, complaints)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		return 2
	}
	// The kernel kills the child processes when the thread that started them ends. So
	// that thread must last as long as the program.
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack.Nanoseconds()), 0, 0, 0); err != nil {
		return exitCode(fmt.Errorf("set the timer slack: %w", err), complaints)
	}
	if size, err := strconv.Atoi(os.Getenv(sizeVariable)); err == nil {
		return exitCode(serveTrial(opt, size, out), complaints)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills this process
	if err = run(ctx, opt, out); ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return exitCode(err, complaints)
}

func exitCode(err error, complaints io.Writer) int {
	if err != nil {
		_, _ = fmt.Fprintf(complaints, "speed: %v\n", err)
		return 1
	}
	return 0
}

func parse(args []string, complaints io.Writer) (options, error) {
	var opt options
	f := flag.NewFlagSet("speed", flag.ContinueOnError)
	f.SetOutput(complaints)
	f.DurationVar(&opt.duration, "duration", 3*time.Second, "how long each measurement counts")
	f.IntVar(&opt.rounds, "rounds", 3, "how often each measurement is made; figures are medians")
	f.DurationVar(&opt.rtt, "rtt", 0, "round-trip time to add to the network, like 2ms (needs root and iproute2)")
	clients := f.String("clients", "1,16,64,256", "numbers of clients that acquire or read locks")
	f.IntVar(&opt.share, "share", 1, "how many clients share one connection and session, as goroutines of one program do")
	contenders := f.String("contenders", "2,16,64", "numbers of contenders that pass a lock on")
	chosen := f.String("measure", join(parts), "what to measure")
	places := f.String("at", string(everywhere), "agents that the clients use: "+join(allPlaces)+" (voter: one that does not lead)")
	beside := f.String("beside", besideEtcd, "what to compare with: "+join(besides)+"; or none (redlock needs the program "+redisServer+")")
	f.IntVar(&opt.voters, "voters", votersDefault, "how many servers each system has: 3 or 5")
	f.BoolVar(&opt.encrypt, "encrypt", false, "give the agents a key file, so that each connection needs a TLS handshake")
	f.StringVar(&opt.overload, "overload", "", "measure only goodput against offered load, and plot it in this SVG file")
	f.StringVar(&opt.cli, "cli", "", "raftlock executable (default: built from this tree)")
	f.StringVar(&opt.sidecar, "sidecar", "", "agent executable (default: built from this tree)")
	f.StringVar(&opt.before, "before", "", "directory with the raftlock-sidecar and raftlock of another build to compare with, such as an earlier version")
	f.StringVar(&opt.beforeSource, "before-source", "", "for -features: the source tree of -before, to compare its Go and Python clients too")
	f.StringVar(&opt.programs, "programs", "", "directory that keeps etcd and tests/bench/others, so that they are built faster (default: a temporary one)")
	f.StringVar(&opt.dir, "dir", "", "directory for data, on a real disk (default: a temporary one)")
	chosenFeatures := f.String("features", "", "measure only what these features cost at a usual and a large size: all, or some of "+join(featureNames()))
	rows := f.String("rows", "", "for -features: measure only the rows that match this regular expression, like 'locks: .*list'")
	f.Uint64Var(&opt.seed, "seed", 1, "for -features: the seed of the locks' names")
	if err := f.Parse(args); err != nil {
		return opt, err
	}
	var errs [8]error
	opt.clients, errs[0] = numbers("clients", *clients)
	opt.contenders, errs[1] = numbers("contenders", *contenders)
	opt.parts, errs[2] = choose("measure", *chosen, parts)
	opt.places, errs[3] = choose("at", *places, allPlaces)
	if *beside != "none" {
		opt.beside, errs[4] = choose("beside", *beside, besides)
	}
	if *chosenFeatures != "" {
		opt.features, errs[5] = chooseFeatures(*chosenFeatures, opt.before != "")
	}
	if opt.rows, errs[7] = regexp.Compile(*rows); errs[7] != nil {
		errs[7] = fmt.Errorf("-rows must be a regular expression, got %q: %w", *rows, errs[7])
	}
	f.Visit(func(given *flag.Flag) {
		if opt.features != nil && !slices.Contains(featureFlags, given.Name) {
			errs[6] = fmt.Errorf("-%s does not apply to -features, which takes only these flags: %s", given.Name, join(featureFlags))
		}
	})
	err := errors.Join(append(errs[:], opt.validate(f.Args()))...)
	if err != nil {
		_, _ = fmt.Fprintf(complaints, "speed: %v\n", err)
	}
	return opt, err
}

func numbers(flag, list string) (out []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > clientsMax {
			return nil, fmt.Errorf("-%s must be comma-separated numbers from 1 to %d, got %q", flag, clientsMax, list)
		}
		out = append(out, n)
	}
	return out, nil
}

func choose[T ~string](flag, list string, from []T) (out []T, err error) {
	for text := range strings.SplitSeq(list, ",") {
		if !slices.Contains(from, T(text)) {
			return nil, fmt.Errorf("-%s must be a comma-separated list of %s, got %q", flag, join(from), list)
		}
		if slices.Contains(out, T(text)) {
			return nil, fmt.Errorf("-%s must not repeat a name, got %q", flag, list)
		}
		out = append(out, T(text))
	}
	return out, nil
}

func join[T ~string](list []T) string {
	var out []string
	for _, x := range list {
		out = append(out, string(x))
	}
	return strings.Join(out, ",")
}

func (o *options) validate(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("%q is not a flag", rest[0])
	case o.duration <= 0:
		return fmt.Errorf("-duration must be positive, got %v", o.duration)
	case o.rtt < 0 || o.rtt > rttMax:
		return fmt.Errorf("-rtt must be between 0 and %v, got %v", rttMax, o.rtt)
	case o.overload != "" && o.compares(besideRedlock):
		return errors.New("-overload limits the leader's CPU time, and Redlock has no leader: leave it out of -beside")
	case o.features != nil && o.compares(besideRedlock):
		return errors.New("-features compares only with etcd: leave redlock out of -beside")
	case o.beforeSource != "" && (o.before == "" || o.features == nil):
		return errors.New("-before-source needs -before and -features")
	case o.voters != 3 && o.voters != 5:
		return fmt.Errorf("-voters must be 3 or 5, got %d", o.voters)
	case o.share < 1:
		return fmt.Errorf("-share must be at least 1, got %d", o.share)
	case o.rounds < 1:
		return fmt.Errorf("-rounds must be at least 1, got %d", o.rounds)
	}
	if _, err := exec.LookPath(redisServer); err != nil && o.compares(besideRedlock) {
		return fmt.Errorf("-beside %s needs %s on your PATH: install Redis", besideRedlock, redisServer)
	}
	return checkClientsAreBuilt(o.features)
}

// run measures everything and prints it.
func run(ctx context.Context, opt options, out io.Writer) (err error) {
	dir, err := os.MkdirTemp(opt.dir, "raftlock-speed-")
	if err != nil {
		return fmt.Errorf("make a directory for data: %w", err)
	}
	defer func() {
		trials, _ := filepath.Glob(filepath.Join(dir, "*", "*.log"))
		if logs, _ := filepath.Glob(filepath.Join(dir, "*.log")); err != nil && ctx.Err() == nil && len(logs)+len(trials) > 0 {
			err = fmt.Errorf("%w (what the processes logged is in %s)", err, dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	programs, err := build(ctx, opt, dir)
	if err != nil {
		return err
	}
	if opt.features != nil {
		return measureFeatures(ctx, opt, programs, dir, out)
	}
	if opt.rtt > 0 { // after the build, which may download modules
		stop, failed := delayLoopback(opt.rtt)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, stop()) }()
	}
	if err := describe(out, dir, opt); err != nil {
		return err
	}
	children := &children{dir: dir}
	defer children.stop()
	clusters, err := startBeside(ctx, children, newLoopback(), programs, opt)
	if err != nil {
		return err
	}
	// New agents still agree on the cluster's version, which decides how they write their log.
	sleep.For(ctx, 2*opt.duration)
	if opt.overload != "" {
		return measureOverload(ctx, clusters, opt, out)
	}
	results, err := measureAll(ctx, plan(opt, programs.cli), opt.rounds, clusters, out)
	_, _ = fmt.Fprintln(out)
	results.print(out, clusters) // what there is, if a measurement failed
	return err
}

// These are the names of what RaftLock can be compared with.
const (
	besideEtcd    = "etcd"
	besideRedlock = "redlock"
)

var (
	besides   = []string{besideEtcd, besideRedlock}
	allPlaces = []place{atVoter, atLeader, atForwarder, everywhere}
)

// compares reports whether the run compares RaftLock with one of these.
func (o *options) compares(names ...string) bool {
	return slices.ContainsFunc(o.beside, func(name string) bool { return slices.Contains(names, name) })
}

// startBeside starts the agents, and what they are compared with.
func startBeside(ctx context.Context, c *children, net loopback, p programs, opt options) ([]*cluster, error) {
	var others []*cluster
	for _, name := range opt.beside {
		var x *cluster
		var err error
		switch name {
		case besideEtcd:
			x, err = startEtcd(ctx, c, net, p, 50, opt.voters)
		case besideRedlock:
			x, err = startRedlock(ctx, c, net, p, 75, opt.voters)
		}
		if err != nil {
			return nil, err
		}
		others = append(others, x)
	}
	agents := agentOptions{name: "RaftLock", sidecar: p.sidecar, voters: opt.voters, encrypt: opt.encrypt, host: net.hostsFrom(1)}
	out, err := startAgentsAt(ctx, c, agents, opt.places)
	if err == nil && opt.before != "" {
		var before []*cluster
		agents.name, agents.sidecar, agents.prefix, agents.host = "before", filepath.Join(opt.before, "raftlock-sidecar"), "before-", net.hostsFrom(200)
		before, err = startAgentsAt(ctx, c, agents, opt.places)
		out = append(out, before...)
	}
	return append(out, others...), err
}

// startAgentsAt starts one cluster of agents, and returns it once for each place.
func startAgentsAt(ctx context.Context, c *children, o agentOptions, places []place) (out []*cluster, err error) {
	agents, err := startAgents(ctx, c, o)
	if err != nil {
		return nil, err
	}
	for _, at := range places {
		one := *agents
		if one.place = at; len(places) > 1 {
			one.name += " (" + string(at) + ")"
		}
		out = append(out, &one)
	}
	return out, nil
}
