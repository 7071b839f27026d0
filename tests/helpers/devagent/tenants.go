package devagent

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
)

// TenantsPort is not the default one, on which an installed agent may listen.
const TenantsPort = ":17953"

// Tenants are the files for a cluster with tenants, in one directory.
type Tenants struct{ dir, pin string }

// Shop returns the entry of the tenant shop, which the clients' tests use. It also has the prefix x/,
// because one of them uses a name that begins with /x/.
func Shop() map[string]string {
	return map[string]string{"shop": "locks: [shop/, x/], quotas: {memory: 256MiB, requests-per-second: 100000}"}
}

// NewTenants writes a key, a certificate, and a tenants file with the entry of Shop.
func NewTenants(dir string) (Tenants, error) {
	public, private, _ := ed25519.GenerateKey(nil) // crypto/rand does not fail
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return Tenants{}, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	t := Tenants{dir, fmt.Sprintf("sha256:%x", sha256.Sum256(certificate))}
	return t, errors.Join(err,
		t.write("tenants.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}))),
		t.write("tenants.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))),
		t.write(keyFileName, newKey()),
		t.Set(Shop()),
	)
}

// Set replaces the tenants file, and writes each tenant's token. The values are further keys of
// the tenants' entries, in YAML's flow style.
func (t Tenants) Set(entries map[string]string) (err error) {
	text := "tenants:\n"
	for name, more := range entries {
		token := strings.Repeat(name, 32)
		text += fmt.Sprintf("  %s: {tokens: [\"sha256:%x\"], %s}\n", name, sha256.Sum256([]byte(token)), more)
		err = errors.Join(err, t.write(name+".token", token))
	}
	return errors.Join(err, t.write("tenants.yaml", text))
}

// write replaces a file atomically.
func (t Tenants) write(name, text string) error {
	return errors.Join(os.WriteFile(t.path(".new"), []byte(text), 0o600), os.Rename(t.path(".new"), t.path(name)))
}

func (t Tenants) path(name string) string { return filepath.Join(t.dir, name) }

// ServerFlags open the tenants' port of a server at an IP address.
func (t Tenants) ServerFlags(address string) []string {
	return []string{
		"--key-file", t.path(keyFileName), "--tenants-file", t.path("tenants.yaml"), "--tenants-listen", address + TenantsPort,
		"--tenants-cert", t.path("tenants.crt"), "--tenants-key", t.path("tenants.key"),
	}
}

// SidecarFlags make an agent a tenant's sidecar, for servers at these IP addresses.
func (t Tenants) SidecarFlags(tenant string, servers ...string) []string {
	return []string{
		"--role", "tenant", "--join", strings.Join(servers, TenantsPort+",") + TenantsPort, "--token-file", t.path(tenant + ".token"), "--server-pin", t.pin,
	}
}
