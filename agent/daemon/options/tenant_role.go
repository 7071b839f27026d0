package options

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/typed"
)

const (
	// DefaultTenantPort is the servers' port for tenants, if --tenants-listen or a tenant's --join names none.
	DefaultTenantPort = "7953"
	// tokenBytesMax leaves room for the rest of a login.
	tokenBytesMax = 12 << 10
)

// validateTenant checks the options of RoleTenant.
func (o Options) validateTenant(bad complain) {
	if o.Role != RoleTenant {
		bad(len(o.ServerPins) > 0, "--server-pin", "is only for --role tenant, but the role is %s: change one of the two", o.Role)
		bad(o.Prefix != "", "--prefix", "%.40q is only for --role tenant, but the role is %s, so names would mean other locks than you expect: change one of the two", o.Prefix, o.Role)
		return
	}
	bad(len(o.Join) == 0, "--role", "tenant needs --join: give the host, or host:port, of the servers' port for tenants")
	for _, address := range o.TenantJoin() {
		host, port, _ := net.SplitHostPort(address)
		number, err := strconv.ParseUint(port, 10, 16)
		bad(host == "" || strings.ContainsAny(host, "/@") || err != nil || number == 0, "--join", "%q: give host or host:port, with a port from 1 to 65535", address)
	}
	bad(o.TokenFile == "", "--role", "tenant needs --token-file: give the file with the tenant's token")
	if o.TokenFile != "" {
		_, err := o.Token()
		bad(err != nil, "", "%w", err)
	}
	bad(len(o.ServerPins) == 0, "--role", "tenant needs --server-pin: the cluster's operator has it, from raftlock tenant cert")
	_, err := trust.ParsePins(o.ServerPins)
	bad(err != nil, "--server-pin", "%v", err)
	bad(o.Prefix != "" && (command.ValidName(o.Prefix) != "" || o.Prefix[0] == '/'), "--prefix", "%.40q: give the beginning of a lock name, without a leading slash, such as shop/", o.Prefix)
	bad(o.KeyFile != "" || o.TLSCert != "", "--role", "tenant has no cluster key and no certificate: remove --key-file and --tls-cert")
	bad(o.Dev || o.PreferLeader || len(o.Initial) > 0, "--role", "tenant never votes: remove --dev, --prefer-leader and --initial")
	if o.MetricsAddr != "" {
		o.validateMetricsAddr(bad)
	}
}

// TenantJoin returns the addresses of Join, each with a port.
func (o Options) TenantJoin() (addresses []string) {
	for _, address := range o.Join {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), DefaultTenantPort)
		}
		addresses = append(addresses, address)
	}
	return addresses
}

// Token reads the token file. Its errors never show the token.
func (o Options) Token() (string, error) {
	if info, err := os.Stat(o.TokenFile); err == nil && (!info.Mode().IsRegular() || info.Size() > tokenBytesMax) {
		return "", typed.Flagf("--token-file", "%s must be a regular file of at most %d bytes", o.TokenFile, tokenBytesMax)
	}
	text, err := os.ReadFile(o.TokenFile)
	if err != nil {
		return "", typed.About("--token-file", fmt.Errorf("--token-file: %w", err))
	}
	token := strings.TrimSpace(typed.Text(string(text)))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", typed.Flagf("--token-file", "%s must have one token and nothing else, saved as UTF-8", o.TokenFile)
	}
	return token, nil
}
