package systemd

import (
	"regexp"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// An administrator moves the data, sets the socket, and changes the socket's unit.
// The agent starts once its advice has been followed.
func TestStartupAdviceWorks(t *testing.T) {
	needs.Long(t)
	if !needs.Root(t, "no systemd tries the advice in startup errors") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	h := boot(t)
	advice := func(pattern string) string {
		t.Helper()
		if _, err := h.run("systemctl", "restart", "raftlock"); err == nil {
			t.Fatal("the agent started")
		}
		h.must("systemctl", "stop", "raftlock") // or its next attempt would race with the cure
		return regexp.MustCompile(pattern).FindStringSubmatch(h.await(pattern, "cat", "/run/agent.log"))[1]
	}
	h.must("raftlock", "acquire", "kept", "--owner", "before", "--ttl", "10m", "--timeout", "1m")
	h.must("systemctl", "stop", "raftlock")
	h.must(shell(`mv /var/lib/raftlock /var/moved
		chown root /var/moved/raft/raft.db
		printf 'data-dir: /var/moved\nsocket: /run/other.sock\n' >>/etc/raftlock/sidecar.yaml`)...)

	h.write("/run/units/raftlock.service.d/data.conf", "[Service]\n"+advice(`(ReadWritePaths=.*)`)+"\n")
	h.must("systemctl", "daemon-reload")
	h.must(shell(advice(`/var/moved/raft/raft.db belongs to root, but the agent runs as raftlock.* sudo (chown .*)`))...)
	h.must("systemctl", "restart", "raftlock")

	h.await(`before`, "raftlock", "get", "kept")
	h.await(`WARN.*is ignored.*value=/run/other.sock socket=/run/raftlock.sock`, "cat", "/run/agent.log")

	h.write("/run/units/raftlock.socket.d/override.conf", blockWith(t, "containers.md", "[Socket]"))
	h.must("systemctl", "daemon-reload")
	h.must(shell(advice(`has not passed this socket.* sudo (systemctl .*)`))...)
	h.await(`before`, "raftlock", "get", "kept")

	// The check runs as the service's user, as during a package's upgrade.
	check := shell("setpriv --reuid raftlock --regid raftlock --clear-groups raftlock-sidecar config check")
	h.must(shell(`echo 'socket-group: root' >>/etc/raftlock/sidecar.yaml`)...)
	if out, err := h.run(check...); err == nil {
		t.Errorf("config check accepts a group that systemd overrides: %s", out)
	}
	advice(`systemd has created .* set (SocketGroup=) in raftlock.socket`)
	h.write("/run/units/raftlock.socket.d/group.conf", "[Socket]\nSocketGroup=root\n")
	h.must("systemctl", "daemon-reload")
	h.must("systemctl", "restart", "raftlock.socket", "raftlock.service")
	h.must(check...)
	h.await(`before`, "raftlock", "get", "kept")
}
