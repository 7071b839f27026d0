//go:build kubernetes

package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// patience bounds every wait. It is for what hangs, not for a slow machine.
	patience = 5 * time.Minute
	// voters selects the voters' pods.
	voters = "-l app.kubernetes.io/name=raftlock"
)

// TestMain makes sure that no command ever uses the caller's current context.
func TestMain(m *testing.M) {
	config := os.Getenv("RAFTLOCK_KUBECONFIG")
	if config == "" || os.Setenv("KUBECONFIG", config) != nil {
		fmt.Fprintln(os.Stderr, `no cluster is named: run "make release-check STEPS=kubernetes"`)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// A site is one test's namespace, and the directory in which the test types commands.
type site struct {
	*testing.T
	namespace, dir string
	workersIn      []string // the workers' namespaces, if they are not the test's own
}

// newSite makes the test parallel. It does not create the namespace, but deletes it afterwards.
func newSite(t *testing.T, namespace string) *site {
	t.Parallel()
	return newSerialSite(t, namespace)
}

func newSerialSite(t *testing.T, namespace string) *site {
	s := &site{T: t, namespace: namespace, dir: t.TempDir()}
	deploy, err := filepath.Abs("../../deploy")
	s.must(err)
	s.must(os.Symlink(deploy, filepath.Join(s.dir, "deploy")))
	s.claim(namespace)
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := s.try(`k get pods -o wide; k get events --field-selector type=Warning | tail; agent raftlock-0 status
				for NS in $NS ` + strings.Join(s.workersIn, " ") + `; do
					for pod in $(k get pods -o name); do k logs $pod --all-containers --prefix | grep -v component=[gs] | tail -n 15; done
				done`)
			t.Log(out)
		}
		_, _ = s.try(`helm uninstall raftlock -n $NS --ignore-not-found`) // it has objects outside of the namespace
	})
	return s
}

// claim fails if the namespace exists, and otherwise deletes it when the test ends.
func (s *site) claim(namespace string) {
	if s.sh("kubectl get namespace --ignore-not-found -o name "+namespace) != "" {
		s.Fatalf("the namespace %s exists: delete it, or use another cluster", namespace)
	}
	s.Cleanup(func() { _, _ = s.try("kubectl delete namespace --wait=false --ignore-not-found " + namespace) })
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// shorthands are what scripts can use: k is kubectl in the namespace, and agent the CLI in a voter's pod.
const shorthands = `k() { kubectl -n "$NS" "$@"; }; agent() { k exec "$1" -c agent -- raftlock "${@:2}"; }` + "\n"

// try runs a script with bash and returns its output. The error has the script's standard error.
func (s *site) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience) // also used in cleanups
	defer cancel()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-e", "-c", shorthands+script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.dir, append(os.Environ(), "NS="+s.namespace), &out, &errs
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", script, err, &out, &errs)
	}
	return strings.TrimSpace(out.String()), err
}

func (s *site) sh(script string) string {
	s.Helper()
	out, err := s.try(script)
	s.must(err)
	return out
}

// await repeats check until it succeeds, for at most limit.
func (s *site) await(limit time.Duration, check func() error) {
	s.Helper()
	over := time.After(limit)
	for err := check(); err != nil; err = check() {
		select {
		case <-over:
			s.Fatalf("not within %s: %v", limit, err)
		case <-time.After(time.Second): // each kubectl takes CPU time from the cluster
		}
	}
}

// until repeats a script until it succeeds.
func (s *site) until(script string) {
	s.Helper()
	s.await(patience, func() error { _, err := s.try(script); return err })
}

func (s *site) write(name, text string) {
	s.Helper()
	path := filepath.Join(s.dir, name)
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, []byte(text), 0o600))
}

func (s *site) read(path string) string {
	s.Helper()
	text, err := os.ReadFile(path)
	s.must(err)
	return string(text)
}

// install installs a trial, which founds its cluster by itself.
func (s *site) install(flags ...string) {
	s.Helper()
	s.sh("helm install raftlock deploy/helm/raftlock -n $NS --create-namespace --wait --set trial=true " + strings.Join(flags, " "))
}

// refuses fails unless a script fails, and says why in words that match the pattern.
func (s *site) refuses(script, pattern string) {
	s.Helper()
	if out, err := s.try("exec 2>&1\n" + script); err == nil || !regexp.MustCompile(pattern).MatchString(out) {
		s.Errorf("%s: want a failure with %q, got %v:\n%s", script, pattern, err != nil, out)
	}
}

// awaitReady waits until that many voters' pods are Ready, and none of them is being deleted.
func (s *site) awaitReady(pods int) {
	s.Helper()
	s.until(fmt.Sprintf(`test $(k get pods %s --no-headers | grep -c '1/1 *Running') = %d`, voters, pods))
}

func (s *site) status() raftlock.Status {
	s.Helper()
	return s.statusOf("raftlock-0")
}

func (s *site) statusOf(pod string) (status raftlock.Status) {
	s.Helper()
	// It exits with an error if the cluster is not healthy, and prints the status all the same.
	s.must(json.Unmarshal([]byte(s.sh("agent "+pod+" status --json || true")), &status))
	return status
}

// hasVoters returns an error unless the cluster has exactly that many voters, all of them alive.
func (s *site) hasVoters(want int) error {
	s.Helper()
	status, all, alive := s.status(), 0, 0
	for _, n := range status.Nodes {
		if n.Role == "voter" {
			all++
			if n.Alive {
				alive++
			}
		}
	}
	if all != want || alive != want {
		return fmt.Errorf("%d of %d voters are alive, want %d: %+v", alive, all, want, status.Nodes)
	}
	return nil
}

// evict does what a node drain does to a pod. It fails if the disruption budget forbids it.
func evict(pod string, dryRun bool) string {
	options := "{}"
	if dryRun {
		options = `{"dryRun": ["All"]}`
	}
	return fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"}, "deleteOptions": %s}' |
		kubectl create --raw /api/v1/namespaces/$NS/pods/%[1]s/eviction -f -`, pod, options)
}

// sincePodsRun returns for how long that many voters' containers had run at a time. It waits for
// all five. The result is up to 1 s too long, because Kubernetes rounds the starts down.
func (s *site) sincePodsRun(pods int, now time.Time) time.Duration {
	s.Helper()
	var starts []string
	s.await(patience, func() error {
		starts = strings.Fields(s.sh(`k get pods ` + voters + ` -o jsonpath='{..state.running.startedAt}' | tr ' ' '\n' | sort`))
		if len(starts) != 5 {
			return fmt.Errorf("%d voters run", len(starts))
		}
		return nil
	})
	last, err := time.Parse(time.RFC3339, starts[pods-1])
	s.must(err)
	return now.Sub(last).Round(100 * time.Millisecond)
}

// firstLock returns when a lock could be taken in a voter's pod.
func (s *site) firstLock(pod string) time.Time {
	s.Helper()
	s.until("agent " + pod + " run --wait 1m first -- raftlock get first")
	return time.Now()
}

// newToken returns the token of a new grant. Its TTL is short, because a recovery would wait for it.
func (s *site) newToken() uint64 {
	s.Helper()
	token, err := strconv.ParseUint(s.sh("agent raftlock-0 acquire token-$$ --owner test --ttl 10s"), 10, 64)
	s.must(err)
	return token
}

func (s *site) wantTokenAbove(least uint64) {
	s.Helper()
	if token := s.newToken(); token <= least {
		s.Errorf("a new grant has the token %d, want more than %d", token, least)
	}
}
