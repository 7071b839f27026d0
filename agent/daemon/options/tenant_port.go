package options

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/typed"
)

// TenantPort configures the port for tenants' sidecars.
type TenantPort struct {
	// File lists the tenants. Without one, the agent has no such port.
	File string
	// Listen is a host:port. The default is port 7953 of Options.Bind.
	Listen string
	// Cert and Key are the PEM files of the certificate that sidecars pin.
	Cert, Key string
	// Audience, if not empty, is the audience of the Kubernetes ServiceAccount tokens that are accepted.
	Audience string
	// FormerClusters has the ids of the clusters whose sidecars a restored cluster takes over.
	FormerClusters []string
}

// clusterIDForm matches the id of a cluster, also of a recovered one.
var clusterIDForm = regexp.MustCompile(`^[0-9a-f]{32}(-[0-9]+-[0-9a-f]{8}([0-9a-f]{16})?)?$`)

// validateTenantPort checks the options, and that the files can be loaded.
func (o Options) validateTenantPort(bad complain) {
	t := o.TenantPort
	if t.File == "" {
		bad(cmp.Or(t.Listen, t.Cert, t.Key, t.Audience) != "" || len(t.FormerClusters) > 0, "--tenants-file", "is missing: the other --tenants flags need it")
		return
	}
	bad(o.KeyFile == "" || o.Trust().Plaintext,
		"--tenants-file", "needs --key-file, and no --insecure-plaintext: otherwise a tenant could join as an agent, and take any lock")
	_, port, _ := net.SplitHostPort(t.Listen)
	_, err := strconv.ParseUint(port, 10, 16)
	bad(t.Listen != "" && err != nil, "--tenants-listen", "%q: give host:port with a port up to 65535, such as 10.0.0.1:7953", t.Listen)
	bad(t.Audience != "" && os.Getenv("KUBERNETES_SERVICE_HOST") == "",
		"--tenants-audience", "works only in a Kubernetes pod, and KUBERNETES_SERVICE_HOST is not set: remove the flag, and list tokens in the tenants file")
	for _, id := range t.FormerClusters {
		bad(!clusterIDForm.MatchString(id), "--tenants-former-clusters", "%q: give a cluster's id, as raftlock snapshot inspect prints it", id)
	}
	quiet := slog.New(slog.DiscardHandler) // a start logs the same lines later
	if _, err := tenants.Open(tenants.Config{Path: t.File, Store: checkedData(o.DataDir), Log: quiet}); err != nil {
		for line := range strings.Lines(err.Error()) {
			bad(true, "", "%w", typed.About("--tenants-file", fmt.Errorf("--tenants-file: %s", strings.TrimSpace(line))))
		}
	}
	if t.Cert == "" || t.Key == "" {
		bad(true, "--tenants-file", "needs --tenants-cert and --tenants-key: make them with raftlock tenant cert")
		return
	}
	_, err = trust.OpenServerCertificate(t.Cert, t.Key, quiet)
	bad(err != nil, "", "%w", err)
}

// tenantsRemarks returns warnings about the tenants file. validateTenantPort reports its errors.
func (o Options) tenantsRemarks() []string {
	registry, err := tenants.Open(tenants.Config{Path: o.TenantPort.File, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil
	}
	remarks := registry.Remarks()
	if _, err := os.ReadDir(o.DataDir); errors.Is(err, fs.ErrPermission) {
		remarks = append(remarks, "this user cannot read --data-dir, so it is not checked whether the tenants file changes a first prefix: run the check as root")
	}
	return remarks
}

// checkedData is the path of a data directory, as a store that changes nothing.
type checkedData string

// Load takes a file that it cannot read for missing. A start reads it again, and fails then.
func (dir checkedData) Load(name string) ([]byte, error) {
	if data, err := os.ReadFile(filepath.Join(string(dir), name)); err == nil {
		return data, nil
	}
	return nil, nil
}

func (checkedData) Save(string, []byte) error { return nil }
