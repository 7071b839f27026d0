package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/trust"
)

// quietTenant is the tenant of the real sidecars. Each flood has a tenant with the flood's name. A
// tenant's token is its name.
const quietTenant = "quiet"

// withTenants is RaftLock with five voters. All other agents are sidecars of one tenant.
func (b *bench) withTenants(path string) system {
	s := raftLock("tenants", path)
	host := s.args
	file := func(name string) string { return filepath.Join(b.dir, name) }
	s.args = func(c *cluster, i int) []string {
		if i < voters {
			return append(host(c, i), "--tenants-file", file("tenants.yaml"), "--tenants-cert", file("cert.pem"), "--tenants-key", file("key.pem"))
		}
		args := []string{"--role", "tenant", "--name", agentName(i), "--token-file", file("token"), "--server-pin", b.pin}
		for voter := range voters {
			args = append(args, "--join", c.address(voter))
		}
		return append(args, c.localArgs(i)...)
	}
	return s
}

// prepareTenants writes the tenants file, the quiet tenant's token and the servers' certificate.
func (b *bench) prepareTenants() error {
	list := fmt.Sprintf("tenants:\n  %s:\n    tokens: [%q]\n    quotas: {sidecars: %d}\n", quietTenant, tenants.Hash(quietTenant), max(b.agents, 500))
	for _, f := range floods {
		list += fmt.Sprintf("  %s:\n    tokens: [%q]\n", f.name, tenants.Hash(f.name))
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	der, keyErr := x509.MarshalPKCS8PrivateKey(key)
	b.pin = trust.Pin(cert)
	write := func(name string, data []byte) error { return os.WriteFile(filepath.Join(b.dir, name), data, 0o600) }
	return errors.Join(certErr, keyErr, write("tenants.yaml", []byte(list)), write("token", []byte(quietTenant)),
		write("cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}
