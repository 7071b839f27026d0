package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// Some pages show a settings file for three hosts, and the command that founds their cluster. This test uses
// both on three addresses of this host, and must get a cluster of three agents.
func TestFirstStartOnHosts(t *testing.T) {
	for n, page := range []string{"docs/install.md", "docs/autoscaling.md"} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			firstStart(t, page, n)
		})
	}
}

func firstStart(t *testing.T, page string, n int) {
	t.Helper()
	dir := devagent.TempDir(t)
	// All addresses of 127.0.0.0/8 are loopback. These ones are not used by any other
	// test run.
	pid := os.Getpid()
	network := fmt.Sprintf("127.%d.%d.", 1+pid/250%250, 1+(pid+n)%250)
	key := makeKey(t, dir)
	var hosts []shell
	for host := 1; host <= 3; host++ {
		at := func(name string) string { return filepath.Join(dir, fmt.Sprint(host, name)) }
		name, address := fmt.Sprint("host", host), fmt.Sprint(network, host)
		settings := strings.NewReplacer(
			"name: host1", "name: "+name,
			"bind: 10.0.0.1", "bind: "+address,
			"10.0.0.1:7952", address+":7952",
			"10.0.0.0/16", address,
			"10.0.0.", network,
			"raftlock.internal", fmt.Sprintf("%[1]s1, %[1]s2, %[1]s3", network),
			`":7952"`, address+":7952",
			"/etc/raftlock/cluster.key", key,
		).Replace(blockContaining(t, page, "key-file:"))
		if err := os.WriteFile(at(".yaml"), []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		env := append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "RAFTLOCK_NAME="+name,
			"RAFTLOCK_DATA_DIR="+at("data"), "RAFTLOCK_SOCKET="+at(".sock"), "RAFTLOCK_ADMIN_SOCKET="+at("a.sock"))
		agent := exec.Command(filepath.Join(bin, "raftlock-sidecar"), "--config", at(".yaml"))
		agent.Env = env
		devagent.Run(t, agent)
		hosts = append(hosts, func(command string) *exec.Cmd {
			cmd := exec.Command("bash", "-c", command)
			cmd.Env = env
			return cmd
		})
	}
	want := func(on shell, command, text string) {
		t.Helper()
		if out, err := ends(on(command)); err != nil || !strings.Contains(string(out), text) {
			t.Fatalf("%s: want %q, got %v:\n%s", command, text, err, out)
		}
	}
	for _, on := range hosts {
		want(on, "until raftlock status 2>&1 | grep 'admin init'; do sleep 0.1; done", "only at a first start")
	}
	found := strings.TrimPrefix(strings.TrimSpace(blockContaining(t, page, "admin init")), "sudo ")
	want(hosts[1+n], found+" --yes", "which has a leader")
	for _, on := range hosts {
		want(on, "raftlock run --wait 60s ready -- true; until raftlock status; do :; done", "3 voters, 3 there")
	}
}
