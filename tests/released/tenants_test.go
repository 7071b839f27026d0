package released

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The archive has all that cc8e7cf0 wrote for a server and a sidecar of the tenant shop: the keys, the
// login token, and both data directories. Its tenants file uses every key.
func TestStoredTenantsOpen(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	oneAtATime(t)
	dir, address := unpack(t, "cc8e7cf0/tenants"), devagent.OwnAddress()+devagent.TenantsPort
	start := func(script string) *devagent.Process {
		cmd := exec.Command("sh", "-c", `exec "$0" `+script, filepath.Join(bin, "raftlock-sidecar"), address)
		cmd.Dir = dir
		return devagent.Run(t, cmd)
	}
	const (
		server = `--key-file cluster.key --tenants-file tenants.yaml --tenants-cert tenants.crt --tenants-key tenants.key \
			--tenants-listen "$1" --gossip-port 0 --peer-port 0 --dev --dev-dir `
		sidecar = `--config= --role tenant --name web --join "$1" --token-file shop.token --server-pin "$(cat pin)" \
			--data-dir sidecar --socket shop.sock --admin-socket shop-admin.sock`
	)
	socket := filepath.Join(dir, "shop.sock")
	awaitStatus := func(want string) {
		t.Helper()
		var out []byte
		if !devagent.Happens(startWithin, func() bool {
			out, _ = exec.Command(filepath.Join(bin, "raftlock"), "status", "--socket", socket).CombinedOutput()
			return strings.Contains(string(out), want)
		}) {
			t.Fatalf("the sidecar's status does not say %q:\n%s", want, out)
		}
	}

	// The sidecar remembers its cluster, and joins no other.
	other := start(server + "other")
	start(sidecar)
	awaitStatus("the sidecar belongs to the cluster")
	other.Stop(syscall.SIGTERM)

	start(server + "server")
	awaitStatus(`shop, may use "shop/*", "migrations/*"`)
	awaitStatus("of 7 sidecars")
	awaitStatus("of 3.0 MiB memory, at most 700 requests a second")
	checkStored(t, socket, []Lock{{Name: "kept", Owner: "keeper", Token: 1, Metadata: map[string]string{"why": "fixture"}}}, "new")
}
