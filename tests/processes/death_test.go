package processes

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// A holder is killed. A waiter at another agent gets the lock milliseconds later. The
// reason is that the kernel reports the death, not that the lease ends.
func TestKilledHolder(t *testing.T) {
	for _, test := range []struct {
		name string
		how  spawn
		kept bool // a child has inherited the connection
	}{
		{name: "plain"},
		{name: "in another PID namespace", how: spawn{pidNamespace: true}},
		{name: "whose child keeps the connection", kept: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := usual(t)
			var took []time.Duration
			for n := range trials(t, 5) {
				took = append(took, killHolder(c, fmt.Sprintf("killed-%d", n), test.how, test.kept))
			}
			figure(t, "from the holder's kill to the next one's grant: %s; aim 10ms (median), 50ms (worst)", spread(took))
		})
	}
}

// killHolder kills a holder, and returns the time from the kill to the next grant.
func killHolder(c *cluster, name string, how spawn, kept bool) time.Duration {
	const ttl = 30 * time.Second // so long that no lease can have run out
	t, r := c.t, c.roles()
	t.Helper()
	holder := r.others[0].applicationAs(how).open(ttl)
	next := r.voters[0].application().open(ttl)
	first := holder.lock(name)
	if kept {
		child := holder.must(order{Do: "keep"}).PID
		t.Cleanup(func() { _ = unix.Kill(child, unix.SIGKILL) })
	}
	return killAndGrant(c, name, ttl, first.Token, holder, next)
}

// killAndGrant lets next wait for the lock that holder has with the given token, and kills holder.
// It returns the time from the kill to the grant.
func killAndGrant(c *cluster, name string, ttl time.Duration, token uint64, holder, next *application) time.Duration {
	t := c.t
	t.Helper()
	granted := next.wait(name, 1)
	killed := clock()
	send(t, holder.proc, unix.SIGKILL)
	second := c.good(granted, "the next one's lock")
	took := second.Ended - killed
	switch {
	case second.Ended < killed:
		t.Fatalf("granted %s before the kill", killed-second.Ended)
	case second.Token <= token:
		t.Fatalf("token %d after %d", second.Token, token)
	case took > ttl/2:
		t.Fatalf("granted %s after the kill: that was the lease", took)
	}
	c.dismiss()
	return took
}

// raftlock run is killed while its child works. The child must do nothing more once the
// child of the next holder has begun.
func TestKilledRunner(t *testing.T) {
	c := usual(t)
	r := c.roles()
	file := runPath("appended")
	// The shell's builtin echo writes each line with a single write, and needs no further
	// process.
	const append1 = `while :; do echo "$RAFTLOCK_TOKEN" >> "$0"; done`
	runner := func(a *agent) *devagent.Process {
		return start(t, spawn{
			path: program(toolProgram),
			args: []string{"run", "--socket", a.Socket, "--ttl", "30s", "appending", "--", "sh", "-c", append1, file},
			log:  a.LogFile,
		})
	}
	at := []*agent{r.others[0], r.voters[0], r.leader}
	holder := runner(at[0])
	defer func() { holder.Stop(unix.SIGKILL) }()
	tokens := 1
	until(t, formTime, "the first one appends", func() error { return distinct(file, tokens) })
	var took []time.Duration
	for n := range trials(t, 5) {
		next := runner(at[(n+1)%len(at)])
		c.waiters("appending", 1)
		killed := clock()
		holder.Stop(unix.SIGKILL)
		holder, tokens = next, tokens+1
		until(t, formTime, "the next one appends", func() error { return distinct(file, tokens) })
		took = append(took, clock()-killed)
	}
	holder.Stop(unix.SIGKILL)
	lines, err := inOrder(file)
	must(t, err)
	figure(t, "from the runner's kill to the next child's first line (looked for every 20ms): %s; %d lines in order", spread(took), lines)
}

// distinct returns an error if the file has fewer than the given number of different
// tokens.
func distinct(file string, want int) error {
	seen := map[string]bool{}
	err := eachLine(file, func(line string) error { seen[line] = true; return nil })
	if err == nil && len(seen) < want {
		err = fmt.Errorf("%d tokens, not %d", len(seen), want)
	}
	return err
}

// inOrder returns the number of lines in the file. It returns an error if a line comes
// after one with a higher token.
func inOrder(file string) (lines int, err error) {
	last := uint64(0)
	err = eachLine(file, func(line string) error {
		token, err := strconv.ParseUint(line, 10, 64)
		if err != nil {
			return fmt.Errorf("line %d: %w", lines+1, err)
		}
		if lines++; token < last {
			return fmt.Errorf("line %d has token %d, and one before it %d", lines, token, last)
		}
		last = token
		return nil
	})
	return lines, err
}

func eachLine(file string, f func(string) error) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	s := bufio.NewScanner(in)
	for s.Scan() {
		if err := f(strings.TrimSpace(s.Text())); err != nil {
			return err
		}
	}
	return s.Err()
}
