package systemd

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/markdown"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// blockWith returns the first block of a page that contains a text. The tests run as root, so it
// leaves out sudo.
func blockWith(t *testing.T, page, text string) string {
	t.Helper()
	content, err := os.ReadFile("../../docs/" + page)
	must(t, err)
	for _, block := range markdown.Blocks(string(content)) {
		if strings.Contains(block.Text, text) {
			return strings.ReplaceAll(block.Text, "sudo ", "")
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// commandWith is like blockWith, for a command that stands in a sentence.
func commandWith(t *testing.T, page, text string) string {
	t.Helper()
	content, err := os.ReadFile("../../docs/" + page)
	must(t, err)
	command := regexp.MustCompile("`(?:sudo )?(systemctl [^`\n]*" + regexp.QuoteMeta(text) + "[^`\n]*)`").FindSubmatch(content)
	if command == nil {
		t.Fatalf("%s has no command with %q", page, text)
	}
	return string(command[1])
}

// shell returns the command that runs a script in a directory that only its host sees.
func shell(script string) []string { return []string{"bash", "-ec", "cd /run\n" + script} }

func (h *host) write(path, text string) {
	h.t.Helper()
	h.must("sh", "-ec", `mkdir -p "$(dirname "$1")"; printf %s "$2" >"$1"`, "sh", path, text)
}

// bootUnconfigured boots a host on which the package was just installed.
func bootUnconfigured(t *testing.T, env ...string) *host {
	t.Helper()
	return bootUntil(t, "unconfigured.target", append(env, "HOST_SETUP=/mnt/tree/deploy/systemd/testdata/unconfigured.sh")...)
}

// The steps of install.md after the package's installation, and its rehearsed failure.
func TestInstallGuide(t *testing.T) {
	needs.Long(t)
	if !needs.Root(t, "no systemd follows the installation guide") {
		return
	}
	needs.Programs(t, append([]string{"curl"}, needs.Systemd...)...)
	step := func(text string) []string { return shell(blockWith(t, "install.md", text)) }
	first := bootUnconfigured(t)
	network := "HOST_NETWORK=" + strconv.Itoa(first.pid)
	hosts := []*host{first, bootUnconfigured(t, network), bootUnconfigured(t, network)}
	first.must(step("key new")...)
	first.must("ip", "address", "add", "10.0.0.5", "dev", "lo") // the guide's collector
	first.must(shell("raftlock trace --listen 10.0.0.5:4318 --slower 1us >traces 2>&1 &")...)
	for i, h := range hosts {
		n := strconv.Itoa(i + 1)
		h.must("ip", "address", "add", "10.0.0."+n, "dev", "lo")
		h.write("/run/cluster.key", first.must("cat", "/run/cluster.key"))
		h.must(step("install -m")...)
		own := strings.NewReplacer("name: host1", "name: host"+n, ": 10.0.0.1", ": 10.0.0."+n)
		h.write("/etc/raftlock/sidecar.yaml", own.Replace(blockWith(t, "install.md", "initial:")))
		h.write("/etc/raftlock/sidecar.env", blockWith(t, "install.md", "OTEL_"))
		h.must(step("systemctl enable")...)
		h.must(step("usermod")...)
	}
	first.await(`raftlock admin init`, shell("! raftlock status")...)
	found := strings.TrimSpace(blockWith(t, "install.md", "admin init")) + " --yes"
	hosts[2].must(shell(found)...)
	var leader, other *host
	for i, h := range hosts {
		if strings.Contains(h.await(`healthy: +yes`, step("raftlock status")...), "leader:   host"+strconv.Itoa(i+1)) || leader == nil {
			leader, other = h, hosts[(i+1)%len(hosts)]
		}
	}
	other.must("setpriv", "--reuid=app", "--regid=app", "--init-groups", "raftlock", "ls")

	token := other.must(step("raftlock acquire")...)
	leader.must(step("systemctl stop")...)
	other.await(`healthy: +degraded`, shell("! raftlock status")...)
	other.await(`(?s)token: +`+token+`\b.*it works`, step("raftlock get")...)
	leader.must(step("systemctl start")...)
	other.await(`healthy: +yes`, "raftlock", "status")

	first.await(`raftlock_`, "curl", "--silent", "--noproxy", "*", "http://10.0.0.2:7952/metrics")
	first.await(`"rehearsal": granted`, "cat", "/run/traces")
}

// A container that mounts the socket as containers.md says sees nothing else of the host, and keeps
// its lock while the agent and the socket are made anew.
func TestSocketInAContainer(t *testing.T) {
	needs.Long(t)
	if !needs.Root(t, "no container mounts systemd's socket") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	block := func(text string) string { return blockWith(t, "containers.md", text) }
	h := boot(t)
	h.hold(t, "host")
	gate := h.must("raftlock", "acquire", "gate", "--owner", "test", "--ttl", "10m")

	h.write("/run/units/raftlock.socket.d/override.conf", block("[Socket]"))
	h.must("systemctl", "daemon-reload") // as "systemctl edit" does
	h.must(shell(block("systemctl restart"))...)
	h.must(shell(strings.Replace(block("--group-add"), "docker run", "/mnt/tree/deploy/systemd/testdata/container.sh", 1))...)
	h.await(`waiters: +1`, "raftlock", "get", "gate")
	token, err := h.token("contained")
	must(t, err)
	if got := h.must("find", "/run/container/run", "!", "-type", "d"); got != "/run/container/run/raftlock/raftlock.sock" {
		t.Errorf("the container sees %q", got)
	}
	for _, restart := range []string{
		"systemctl restart raftlock.service",
		"systemctl restart raftlock.socket",
		"systemctl stop raftlock.socket raftlock-admin.socket raftlock.service; systemctl start raftlock",
	} {
		h.must(shell(restart)...)
		h.await(`with 2 holds and 1 wait`, "raftlock", "--socket", "/run/raftlock.sock", "status")
	}
	h.must("raftlock", "release", "gate", "--owner", "test", "--token", gate)
	h.await(`token: +`+token+`\b`, "cat", "/run/container.log")
}

// An agent that waits for a silent join target has started as far as systemd and probes can tell.
func TestWaitingFounderHasStarted(t *testing.T) {
	needs.Long(t)
	if !needs.Root(t, "no systemd starts an agent without a network") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	h := bootUnconfigured(t)
	h.write("/etc/raftlock/sidecar.yaml", "{name: alone, bind: 127.0.0.1, expect: 1, join-only: false, join: [10.0.0.2], insecure-plaintext: true}")
	h.must("systemctl", "start", "raftlock")
	h.await(`waiting up to 60 s.*10\.0\.0\.2.*unreachable`, "raftlock", "status", "--want", "alive")
	started := h.show("WatchdogTimestampMonotonic")
	h.until("it reports to the watchdog", func() error {
		if h.show("WatchdogTimestampMonotonic") == started {
			return errors.New("it has not")
		}
		return nil
	})
	h.expect("raftlock", "ActiveState=active", "NRestarts=0")
}
