package cli

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestTenantTokenAndCert(t *testing.T) {
	t.Chdir(t.TempDir())
	_, hash, _ := typed("tenant", "token", "token")
	_, other, _ := typed("tenant", "token", "other")
	token, _ := os.ReadFile("token")
	if hash != tenants.Hash(strings.TrimSpace(string(token)))+"\n" || hash == other {
		t.Errorf("got the hashes %q and %q; the first token is %q", hash, other, token)
	}
	_, pin, _ := typed("tenant", "cert", "crt", "key")
	if server, err := trust.OpenServerCertificate("crt", "key", slog.New(slog.DiscardHandler)); err != nil || pin != server.Pin()+"\n" {
		t.Errorf("got the pin %q, %v", pin, err)
	}
	for _, secret := range []string{"token", "key"} {
		if info, err := os.Stat(secret); err != nil || info.Mode().Perm()&0o007 != 0 {
			t.Errorf("others have access to %s: %v", secret, err)
		}
	}
	for _, args := range []string{"token token", "cert crt key", "cert crt new", "cert new key", "cert crt"} {
		if code, out, errs := typed(strings.Fields("tenant " + args)...); code != exitcode.Usage || out != "" || !strings.Contains(errs, "raftlock tenant hash") {
			t.Errorf("%s again: %d, %q, %q", args, code, out, errs)
		}
	}
	for file, want := range map[string]string{"token": hash, "crt": pin} {
		if code, out, errs := typed("tenant", "hash", file); code != 0 || out != want || errs != "" {
			t.Errorf("hash %s: %d, %q, %q", file, code, out, errs)
		}
	}
	for _, args := range []string{"cert new", "cert new new", "cert missing/crt new", "token missing/token", "hash key", "hash missing", "hash /dev/null"} {
		if code, out, _ := typed(strings.Fields("tenant " + args)...); code != exitcode.Usage || out != "" {
			t.Errorf("%s: %d, %q", args, code, out)
		}
	}
	if files, _ := filepath.Glob("*"); strings.Join(files, " ") != "crt key other token" {
		t.Errorf("commands that failed have left %v", files)
	}
}

// No sidecar can log in with such a file, so its hash would be of no use.
func TestUnreadableTokenHasNoHash(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for _, saved := range []string{"\xff\xfe\x00\x00r\x00\x00\x00", "\xff\xfer\x00\n", "r\xfc"} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, out, errs := typed("tenant", "hash", path); code != exitcode.Usage || out != "" || !strings.Contains(errs, "is not UTF-8") {
			t.Errorf("%q: %d, %q, %q", saved, code, out, errs)
		}
	}
}

func TestTenantFileNamedDash(t *testing.T) {
	for args, warns := range map[string]bool{"token -": true, "cert - key": true, "cert crt -": true, "token file": false, "cert crt key": false} {
		t.Chdir(t.TempDir())
		code, out, errs := typed(strings.Fields("tenant " + args)...)
		if code != 0 || !strings.HasPrefix(out, "sha256:") || strings.Contains(errs, `created a file named "-"`) != warns {
			t.Errorf("%s: %d, %q, %q", args, code, out, errs)
		}
	}
}

func TestTenantFileHasALimit(t *testing.T) {
	if code, out, errs := typed("tenant", "hash", "/dev/zero"); code != exitcode.Usage || out != "" || !strings.Contains(errs, "at most 16 MiB") {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
}

func TestTenantLines(t *testing.T) {
	got := tenantLines([]raftlock.Tenant{
		{Name: "bank", SidecarsMax: 2, MemoryBytesMax: 1 << 20, Requests: 1},
		{Name: "shop", Sidecars: 3, SidecarsMax: 4, MemoryBytes: 5, MemoryBytesMax: 6, Requests: 9, Refusals: map[string]uint64{"memory": 7, "denied": 1}},
	})
	if want := "tenants:  bank: 0 of 2 sidecars, 0 B of 1.0 MiB memory, 1 request\n" +
		"          shop: 3 of 4 sidecars, 5 B of 6 B memory, 9 requests; refused: 1 denied, 7 memory\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestTenantHashWarnsOfADamagedBlock(t *testing.T) {
	t.Chdir(t.TempDir())
	_, pin, _ := typed("tenant", "cert", "crt", "key")
	good, _ := os.ReadFile("crt")
	if err := os.WriteFile("chain", append([]byte("-----BEGIN CERTIFICATE-----\nMII\n"), good...), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out, errs := typed("tenant", "hash", "chain"); code != 0 || out != pin || !strings.Contains(errs, "chain: the block at line 1 is damaged") {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
}
