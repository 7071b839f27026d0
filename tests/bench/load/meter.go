package load

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// Processes are at rest if they use less than restCPU of CPU time in restPeriod.
	restPeriod  = 20 * time.Millisecond
	restCPU     = time.Millisecond
	restTimeout = 30 * time.Second
	// memoryPeriod is how often a command's memory is read.
	memoryPeriod = 5 * time.Millisecond
)

// Use is a figure for the servers, and one for the client.
type Use struct{ Servers, Client float64 }

// Cost is the result of a measurement.
type Cost struct {
	What   string
	Micros Use // the CPU time for one item
	MB     Use // the private memory after the work, or the most that was seen of a command
	// Elapsed is the real time for one item, in microseconds. It also shows waits that use no CPU time.
	Elapsed float64
}

// Meter measures costs. After the first error, it does nothing more.
type Meter struct {
	Servers []int         // the ids of their processes
	Client  int           // the id of the client's process, or 0 if the clients are commands
	Budget  time.Duration // the CPU time for which work is repeated in one turn
	Costs   []Cost
	Err     error
	// AfterCommands, if set, makes the servers do at once what a turn's commands have left for later.
	AfterCommands func() error `json:"-"`

	// ask waits for a turn, and reports whether there is one. A meter without it does not wait, and cannot Repeat.
	ask  func(what string) bool
	last string // what the last turn was for

	mu        sync.Mutex // guards commandMB
	commandMB float64
}

// Report is what a trial's process says: the costs since its last report, and which it is ready to measure. At the end, Next is empty.
type Report struct {
	Costs []Cost
	Next  string
}

// TakeTurns calls trial. Before each turn it writes a Report, and waits for true, or for false to go on to the next cost.
// So another process can let several trials measure the same cost in turns, while the others rest.
func (m *Meter) TakeTurns(in io.Reader, out io.Writer, trial func()) error {
	answers, reports := json.NewDecoder(in), json.NewEncoder(out)
	m.ask = func(what string) (wanted bool) {
		m.OK(reports.Encode(Report{m.Costs, what}))
		m.Costs = nil
		m.OK(answers.Decode(&wanted))
		return wanted
	}
	if trial(); m.Err != nil {
		return m.Err
	}
	return reports.Encode(Report{Costs: m.Costs})
}

// OK records an error, and reports whether there has been none.
func (m *Meter) OK(err error) bool {
	m.Err = cmp.Or(m.Err, err)
	return m.Err == nil
}

// Turn calls work, which handles that many items, until the budget is used up. It reports false if it got no turn.
func (m *Meter) Turn(what string, items int, work func() error) bool {
	return m.measure(what, items, m.Budget, work)
}

// Once is Turn with one call of work.
func (m *Meter) Once(what string, items int, work func() error) bool {
	return m.measure(what, items, 0, work)
}

// Repeat takes all the turns that it gets.
func (m *Meter) Repeat(what string, items int, work func() error) {
	for m.Turn(what, items, work) {
	}
}

// RepeatCommands is Repeat for work that calls Run. The client is those commands, and not this process.
func (m *Meter) RepeatCommands(what string, items int, work func() error) {
	defer func(client int) { m.Client = client }(m.Client)
	m.Client, m.commandMB = 0, 0
	m.Repeat(what, items, work)
}

// measure counts from rest to rest. So it leaves out what remains of the set-up, and includes what the work has put off.
func (m *Meter) measure(what string, items int, budget time.Duration, work func() error) (measured bool) {
	if m.last != what || budget == 0 { // otherwise they rest since the last turn
		m.rest()
	}
	m.last = what
	if m.Err != nil || m.ask != nil && !m.ask(what) {
		return false
	}
	servers, client := m.used()
	done, begin := 0, time.Now()
	var working sync.WaitGroup
	working.Go(func() { // the caller may be locked to its thread, which makes each wait dearer
		for s, c := servers, client; m.Err == nil && (done == 0 || s+c < servers+client+budget); s, c = m.used() {
			if err := work(); err != nil {
				m.OK(fmt.Errorf("%s: %w", what, err))
			}
			done += items
		}
	})
	working.Wait()
	elapsed := time.Since(begin)
	if m.Client == 0 && m.AfterCommands != nil {
		m.OK(m.AfterCommands())
	}
	memory := Use{privateMB(m.Servers...), cmp.Or(privateMB(m.Client), m.commandMB)}
	s, c := m.rest()
	each := 1e6 / float64(done)
	m.Costs = append(m.Costs, Cost{what, Use{(s - servers).Seconds() * each, (c - client).Seconds() * each}, memory, elapsed.Seconds() * each})
	return true
}

// rest waits until the processes are at rest, and returns the CPU time that they had used when that began.
func (m *Meter) rest() (servers, client time.Duration) {
	for begin := time.Now(); m.Err == nil; {
		servers, client = m.used()
		time.Sleep(restPeriod)
		if s, c := m.used(); s+c < servers+client+restCPU {
			break
		}
		if time.Since(begin) > restTimeout {
			m.OK(fmt.Errorf("the processes are still busy %v after the work", restTimeout))
		}
	}
	return servers, client
}

func (m *Meter) used() (servers, client time.Duration) {
	servers, err := CPUTime(m.Servers...)
	m.OK(err)
	if m.Client == 0 {
		var ended syscall.Rusage
		m.OK(syscall.Getrusage(syscall.RUSAGE_CHILDREN, &ended))
		return servers, time.Duration(ended.Utime.Nano() + ended.Stime.Nano())
	}
	client, err = CPUTime(m.Client)
	m.OK(err)
	return servers, client
}

// Run runs a command, and returns its output. Several calls may run at once.
func (m *Meter) Run(ctx context.Context, argv ...string) (string, error) {
	var said, complained strings.Builder
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = &said, &complained
	if err := cmd.Start(); err != nil {
		return "", err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for tick := time.Tick(memoryPeriod); ; {
		select {
		case <-tick: // the peak that the kernel reports would include the memory of this process
			m.mu.Lock()
			m.commandMB = max(m.commandMB, privateMB(cmd.Process.Pid))
			m.mu.Unlock()
		case err := <-ended:
			if err != nil {
				return "", fmt.Errorf("%v: %w: %s", argv, err, &complained)
			}
			return said.String(), nil
		}
	}
}

var anonymous = regexp.MustCompile(`\nRssAnon:\s+(\d+) kB`)

// privateMB returns the resident memory of processes that is not from a file. One that does not exist has none.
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
