package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// A tenantSite is what the guides for tenants assume: a cluster with a key, here of one server, and the
// hosts of teams. All commands run in one directory, which stands for copying files between hosts.
type tenantSite struct {
	t            *testing.T
	cluster      *devagent.Cluster
	address      string // the server's
	values       examples
	server, shop *siteHost
}

// A siteHost has a directory in place of /etc/raftlock. Member is nil before its first start.
type siteHost struct {
	*devagent.Member
	site      *tenantSite
	name, etc string
}

func newTenantSite(t *testing.T) *tenantSite {
	s := &tenantSite{t: t, cluster: devagent.StartCluster(t, devagent.Config{Bin: bin}), address: devagent.OwnAddress(), values: examples{}}
	s.server, s.shop = s.newHost("n1"), s.newHost("web")
	s.server.add("sidecar.yaml", fmt.Sprintf("bind: %s\nexpect: 1\njoin-only: false\ngossip-port: 17946\npeer-port: 17950\nkey-file: %s\n", s.address, makeKey(t, s.server.etc)))
	s.server.add("sidecar.yaml", fmt.Sprintf("audit-log: %s\nmetrics-addr: %s:17952\n", s.path("audit.log"), s.address))
	return s
}

func (s *tenantSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *tenantSite) path(name string) string { return filepath.Join(s.cluster.Dir, name) }

func (s *tenantSite) newHost(name string) *siteHost {
	h := &siteHost{site: s, name: name, etc: s.path(name + "-etc")}
	s.must(os.Mkdir(h.etc, 0o700))
	s.must(os.WriteFile(filepath.Join(h.etc, "sidecar.yaml"), []byte("data-dir: "+s.path(name)+"\n"), 0o600))
	return h
}

// localize replaces the directory, the user and the addresses of a real host.
func (h *siteHost) localize(text string) string {
	text = strings.NewReplacer("/etc/raftlock", h.etc, " -o raftlock", "", "10.0.0.1, 10.0.0.2, 10.0.0.3", h.site.address).Replace(text)
	if strings.Contains(strings.ReplaceAll(text, h.site.address, ""), "10.0.0.") {
		h.site.t.Fatalf("the page has an address that this test does not replace:\n%s", text)
	}
	return text
}

func (h *siteHost) shell(command string) *exec.Cmd {
	agent := devagent.Agent{Bin: bin, Socket: h.site.path(h.name + ".sock"), AdminSocket: h.site.path(h.name + "-admin.sock")}
	cmd := exec.Command("bash", "-ec", h.localize(command))
	cmd.Dir, cmd.Env = h.site.cluster.Dir, append(agent.Env(), "RAFTLOCK_CONFIG="+filepath.Join(h.etc, "sidecar.yaml"))
	return cmd
}

// sees repeats a command until it prints this output.
func (h *siteHost) sees(command, output string) {
	h.site.t.Helper()
	h.site.values.await(h.site.t, h.shell, exchange{command, output})
}

// edit changes a file in the host's /etc/raftlock atomically.
func (h *siteHost) edit(file string, change func(string) string) {
	path := filepath.Join(h.etc, file)
	before, err := os.ReadFile(path)
	h.site.must(err)
	after := change(string(before))
	if after == string(before) {
		h.site.t.Fatalf("the edit changes nothing in %s:\n%s", file, before)
	}
	h.site.must(os.WriteFile(path+".new", []byte(after), 0o600))
	h.site.must(os.Rename(path+".new", path))
}

func (h *siteHost) add(file, lines string) {
	h.edit(file, func(text string) string { return text + h.localize(lines) })
}

func (h *siteHost) replace(file, old, with string) {
	h.edit(file, strings.NewReplacer(h.site.values.fill(old), with).Replace)
}

// start starts or restarts the agent with the host's settings file.
func (h *siteHost) start() {
	if h.Member != nil {
		h.Restart(h.site.t)
		return
	}
	var err error
	h.Member, err = h.site.cluster.Add(h.site.t.Context(), h.name, "--config", filepath.Join(h.etc, "sidecar.yaml"))
	h.site.must(err)
}

// holds takes a lock. The returned function releases it, and fails if it was lost meanwhile.
func (h *siteHost) holds(name string) (release func()) {
	t := h.site.t
	session, err := raftlock.NewSession(t.Context(), raftlock.WithSocket(h.Socket), raftlock.WithGrace(0), raftlock.WithTTL(time.Minute))
	h.site.must(err)
	t.Cleanup(func() { _ = session.Close(t.Context()) })
	lock, err := session.Lock(t.Context(), name)
	h.site.must(err)
	return func() {
		_, err := lock.Token()
		h.site.must(err)
		h.site.must(lock.Unlock(t.Context()))
	}
}
