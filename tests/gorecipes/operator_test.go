//go:build recipe

package gorecipes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

const kubeconfig = `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}], "clusters": [{"name": "c", "cluster": {"server": %q}}]}`

func TestControllerRuntimeRecipe(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.NotFoundHandler()) // the controller needs no objects
	defer api.Close()
	config := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(config, fmt.Appendf(nil, kubeconfig, api.URL), 0o600))

	sideBySide(t, recipe(t, "controller-runtime.md", "operator"), []string{"KUBECONFIG=" + config}, map[string]func(*site){
		"outage": func(s *site) {
			a := s.leadsWhileOtherWaits("a", "b")
			s.outage()
			s.exits(a, 1)
			s.logs("a", "lost")
			s.turns(2)
		},
		"revocation": func(s *site) {
			a := s.leadsWhileOtherWaits("a", "b")
			s.raftlock("b", "admin", "force-release", "my-operator")
			s.exits(a, 1)
			s.logs("a", "revoked")
			s.turns(2)
		},
		"shutdown": func(s *site) {
			a := s.leadsWhileOtherWaits("a", "b")
			told := time.Now()
			must(s.T, a.Cmd.Process.Signal(syscall.SIGTERM))
			s.exits(a, 0)
			if worked := s.turns(2)[0].to.Sub(told); worked < 7*time.Second {
				s.Errorf("the shutdown was not graceful: the controller stopped after %v", worked)
			}
		},
		"rolling update": func(s *site) {
			// The old leader is not a replica, because all replicas here have the same host name as their identity.
			old, err := s.agents["a"].Client.Lock(s.Context(), "my-operator")
			must(s.T, err)
			s.start("b")
			s.logs("b", "Attempting to acquire")
			began := time.Now()
			s.until("the new replica waits", func() bool { return oneWaiter.MatchString(s.raftlock("b", "get", "--json", "my-operator")) })
			took := time.Since(began)
			s.Logf("the new replica queued after %v", took)
			if took > 15*time.Second {
				s.Error("it could not take over for more than 15 s")
			}
			must(s.T, old.Unlock(s.Context()))
			s.turns(1)
		},
		"outage of a candidate": func(s *site) {
			b := s.leadsWhileOtherWaits("b", "a")
			s.outage()
			s.logs("a", "still waiting")
			must(s.T, b.Cmd.Process.Kill())
			s.turns(2)
		},
		"wrong socket": func(s *site) {
			s.start("nowhere")
			s.logs("nowhere", "nowhere.sock")
			if turns := s.journal(); len(turns) > 0 {
				s.Errorf("it works without the lock: %v", turns)
			}
		},
	})
}

var oneWaiter = regexp.MustCompile(`"waiters": *1\b`)

// leadsWhileOtherWaits starts two replicas, and returns the first, which leads.
func (s *site) leadsWhileOtherWaits(first, second string) *devagent.Process {
	s.Helper()
	leader := s.start(first)
	s.turns(1)
	s.start(second)
	s.until("the second replica waits", func() bool {
		return len(s.journal()) > 1 || oneWaiter.MatchString(s.raftlock("b", "get", "--json", "my-operator"))
	})
	if turns := s.turns(1); len(turns) > 1 {
		s.Fatalf("both replicas work: %v", turns)
	}
	return leader
}

// "go get" ignores the replacement in kubelock's go.mod. The git server here is this repository.
func TestGoGetOfKubelockAlone(t *testing.T) {
	t.Parallel()
	const script = `
		git config --global "url.file://$(git rev-parse --path-format=absolute --git-common-dir).insteadOf" https://github.com/raftlock/raftlock
		git config --global protocol.https.allow never
		commit=$(git rev-parse HEAD)
		export GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
		export GOPRIVATE=github.com/raftlock/raftlock GOSUMDB=off GOMODCACHE=$APP/modules GOFLAGS=-modcacherw
		cd "$APP"
		go mod init example.com/operator
		go get "github.com/raftlock/raftlock/sdk/go/kubelock@$commit"`
	app := t.TempDir()
	cmd := exec.Command("bash", "-euc", script)
	cmd.Env = append(os.Environ(), "APP="+app, "GIT_CONFIG_GLOBAL="+filepath.Join(app, "gitconfig"))
	devagent.Output(t, cmd)
}
