package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// rivals are jobs that compete for one lock. Their scripts find their name in $JOB and a common
// directory in $SHARED, and append what they do to $SHARED/events.
type rivals struct {
	*testing.T
	agent     *devagent.Agent
	client    *raftlock.Client
	lock, dir string
	env       []string
}

func newRivals(t *testing.T, lock string) *rivals {
	t.Helper()
	r := &rivals{T: t, agent: devagent.Start(t, bin), lock: lock, dir: t.TempDir()}
	r.env = append(r.agent.Env(), "SHARED="+r.dir, "HOME="+r.dir)
	r.client = r.agent.Client
	return r
}

func (r *rivals) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// write creates an executable file in the common directory.
func (r *rivals) write(name, text string) {
	r.Helper()
	path := filepath.Join(r.dir, name)
	r.must(os.MkdirAll(filepath.Dir(path), 0o700))
	r.must(os.WriteFile(path, []byte(text), 0o700))
}

func (r *rivals) remove(name string) {
	r.Helper()
	r.must(os.Remove(filepath.Join(r.dir, name)))
}

// sh runs a script in the common directory, and returns its output.
func (r *rivals) sh(script string) string {
	r.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = r.dir, r.env
	out, err := ends(cmd)
	if err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// A rival is a job that was started.
type rival = *devagent.Process

// start starts a job in its own process group.
func (r *rivals) start(name string, cmd *exec.Cmd) rival {
	r.Helper()
	cmd.Env = slices.Concat(r.env, cmd.Env, []string{"JOB=" + name})
	return devagent.Run(r, cmd)
}

// exitStatus waits for the job's first process. It returns -1 if a signal ended it.
func (r *rivals) exitStatus(job rival) int {
	r.Helper()
	if !job.Exits(bound) {
		r.Fatalf("the job does not end: %q", r.events())
	}
	return job.Cmd.ProcessState.ExitCode()
}

func (r *rivals) wantStatus(want int, jobs ...rival) {
	r.Helper()
	for _, job := range jobs {
		if got := r.exitStatus(job); got != want {
			r.Errorf("a job exits with %d, want %d", got, want)
		}
	}
}

func (r *rivals) events() []string {
	text, _ := os.ReadFile(filepath.Join(r.dir, "events")) // it is missing until the first event
	return strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
}

func (r *rivals) wantEvents(want ...string) {
	r.Helper()
	if got := r.events(); !slices.Equal(got, want) {
		r.Errorf("the events are %q, want %q", got, want)
	}
}

func (r *rivals) await(what string, done func() bool) {
	r.Helper()
	if !devagent.Happens(bound, done) {
		r.Fatalf("waited in vain for %s: %q", what, r.events())
	}
}

func (r *rivals) awaitEvent(event string) {
	r.Helper()
	r.await(event, func() bool { return slices.Contains(r.events(), event) })
}

func (r *rivals) info() raftlock.LockInfo {
	r.Helper()
	info, err := r.client.Get(r.Context(), r.lock, raftlock.WithPeople())
	r.must(err)
	return info
}

func (r *rivals) awaitWaiters(n uint64) {
	r.Helper()
	r.await("the queue", func() bool { return r.info().Waiters == n })
}
