package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// These name the costs that both RaftLock and etcd have.
const (
	CostLock     = "lock and release"
	CostHandOff  = "hand-off"
	CostTerm     = "term of a leader"
	CostRead     = "read of one lock"
	CostStale    = "stale read of one lock"
	CostList     = "list, for each lock"
	CostListCLI  = "list by the CLI, for each lock"
	CostWatch    = "start of a watch"
	CostDelivery = "change, for each watch that gets it"
	CostBackup   = "backup, for each lock"
	CostScrape   = "scrape"
	// CostBeside is a lock that has nothing to do with the feature, and CostAlone the same lock at a server without the feature.
	CostBeside = "unrelated lock"
	CostAlone  = "lock alone"
)

// Trial asks bench/others to measure a feature of a server that is running.
type Trial struct {
	Feature          string
	Size, PID        int
	Seed             uint64
	Budget           time.Duration
	Server, CLI, Dir string
}

// Cost is what was used for some items of work.
type Cost struct {
	What            string
	Items           int
	Servers, Client time.Duration // CPU time
	// ServersMB and ClientMB are the private memory after the work. For a command, ClientMB is the most that was seen.
	ServersMB, ClientMB float64
}

// Meter measures costs. After the first error, it does nothing more.
type Meter struct {
	Servers []int         // the ids of their processes
	Client  int           // the id of the client's process, or 0 if the client is a command
	Budget  time.Duration // the CPU time for which work is repeated
	Costs   []Cost
	Err     error

	commands   time.Duration // the CPU time of all commands so far
	commandsMB float64
}

// OK records an error, and reports whether there has been none.
func (m *Meter) OK(err error) bool {
	m.Err = cmp.Or(m.Err, err)
	return m.Err == nil
}

// Once measures one call of work, which handles that many items.
func (m *Meter) Once(what string, items int, work func() error) { m.measure(what, items, 0, work) }

// Repeat calls work until the budget is used up.
func (m *Meter) Repeat(what string, items int, work func() error) {
	m.measure(what, items, m.Budget, work)
}

func (m *Meter) measure(what string, items int, budget time.Duration, work func() error) {
	c := Cost{What: what}
	m.commandsMB = 0
	servers, client := m.used()
	for m.Err == nil && (c.Items == 0 || c.Servers+c.Client < budget) {
		if err := work(); err != nil {
			m.OK(fmt.Errorf("%s: %w", what, err))
		}
		c.Servers, c.Client = m.used()
		c.Items, c.Servers, c.Client = c.Items+items, c.Servers-servers, c.Client-client
	}
	c.ServersMB, c.ClientMB = privateMB(m.Servers...), cmp.Or(m.commandsMB, privateMB(m.Client))
	m.Costs = append(m.Costs, c)
}

func (m *Meter) used() (servers, client time.Duration) {
	servers, err := CPUTime(m.Servers...)
	if m.OK(err) && m.Client != 0 {
		client, err = CPUTime(m.Client)
		m.OK(err)
	}
	return servers, client + m.commands
}

// RepeatCommands is Repeat for work that calls Run. The client is those commands, and not this process.
func (m *Meter) RepeatCommands(what string, items int, work func() error) {
	client := m.Client
	m.Client = 0
	m.Repeat(what, items, work)
	m.Client = client
}

// Run runs commands at the same time, and counts what they use.
func (m *Meter) Run(ctx context.Context, commands ...[]string) error {
	used, most := make([]time.Duration, len(commands)), make([]float64, len(commands))
	err := Each(len(commands), func(i int) error {
		cmd := exec.CommandContext(ctx, commands[i][0], commands[i][1:]...)
		var said strings.Builder
		cmd.Stderr = &said
		if err := cmd.Start(); err != nil {
			return err
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		// The peak that the kernel reports would include the memory of this process.
		for tick := time.Tick(5 * time.Millisecond); ; {
			select {
			case <-tick:
				most[i] = max(most[i], privateMB(cmd.Process.Pid))
			case err := <-ended:
				if err != nil {
					return fmt.Errorf("%v: %w: %s", commands[i], err, &said)
				}
				used[i] = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
				return nil
			}
		}
	})
	for i := range commands {
		m.commands, m.commandsMB = m.commands+used[i], max(m.commandsMB, most[i])
	}
	return err
}

var anonymous = regexp.MustCompile(`\nRssAnon:\s+(\d+) kB`)

// privateMB returns the resident memory of processes that is not from a file. One that has ended has none.
func privateMB(pids ...int) (sum float64) {
	for _, pid := range pids {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if match := anonymous.FindSubmatch(status); match != nil {
			kB, _ := strconv.ParseFloat(string(match[1]), 64)
			sum += kB * 1024 / 1e6
		}
	}
	return sum
}

// Each calls do for the numbers below n, 256 at a time, and returns one of the errors.
func Each(n int, do func(i int) error) error {
	errs := make([]error, min(n, 256))
	var all sync.WaitGroup
	for first := range errs {
		all.Go(func() {
			for i := first; i < n && errs[first] == nil; i += len(errs) {
				errs[first] = do(i)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// Names returns n different lock names below "held/". They are the same for the same seed.
func Names(seed uint64, n int) []string {
	random, names := rand.New(rand.NewPCG(seed, 0)), make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("held/%08x/%d", random.Uint32(), i)
	}
	return names
}

// Crowd runs n goroutines, such as waiters or watches, which stop at each call of step until next lets one go on.
// When ctx ends, the goroutines must return. stop ends them and waits.
func Crowd(ctx context.Context, n int, member func(ctx context.Context, i int, step func()) error) (next func() error, stop func()) {
	ctx, fail := context.WithCancelCause(ctx)
	steps := make(chan struct{})
	step := func() {
		select {
		case steps <- struct{}{}:
		case <-ctx.Done():
		}
	}
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { fail(cmp.Or(member(ctx, i, step), errors.New("a waiter or watch has ended"))) })
	}
	next = func() error {
		select {
		case <-steps:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return next, func() { fail(nil); all.Wait() }
}

// Times calls do n times, or until it fails.
func Times(n int, do func() error) (err error) {
	for i := 0; i < n && err == nil; i++ {
		err = do()
	}
	return err
}
