//go:build linux || darwin

package sidecar

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

// credentialsVariable names the directory in which a service manager puts the credentials of a
// service (systemd.exec(5)).
const credentialsVariable = "CREDENTIALS_DIRECTORY"

// keyCredential is the name of the credential that has the cluster's key.
const keyCredential = "raftlock.key"

// useCredential defaults --key-file to the systemd credential raftlock.key, if that exists.
// systemd leaves the credential out on hosts that have no key.
func (f *flags) useCredential(s *pflag.FlagSet, env map[string]string) error {
	flag, directory := s.Lookup("key-file"), env[credentialsVariable]
	if directory == "" || flag.Changed || f.opt.Role == options.RoleTenant {
		return nil
	}
	path := filepath.Join(directory, keyCredential)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	f.origins[flag.Name] = "the credential " + keyCredential
	f.opt.KeyIsCredential = true
	return flag.Value.Set(path)
}
