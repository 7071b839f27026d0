package options

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// secretsGroup is the group of the files of secretWith. Root's group is not checked, and root may give a file to any
// other.
var secretsGroup = cmp.Or(os.Getegid(), 61000)

// secretWith writes a key into a new directory that all users can reach.
func secretWith(t *testing.T, dirMode, fileMode fs.FileMode) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "rl") // TMPDIR may be private
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := filepath.Join(dir, "secret")
	write(t, path, newKey(t))
	succeed(t, os.Chown(dir, -1, secretsGroup), os.Chown(path, -1, secretsGroup), os.Chmod(dir, dirMode), os.Chmod(path, fileMode))
	return path
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestWhoCanReadASecret(t *testing.T) {
	const everybody, applications = "every user of this host can read", "every application in the socket's group"
	link := func(dirMode fs.FileMode, to string) string {
		path := secretWith(t, dirMode, 0o600) + ".link"
		succeed(t, os.Symlink(to, path))
		return path
	}
	below := filepath.Join(filepath.Dir(secretWith(t, 0o700, 0o600)), "open", "secret")
	succeed(t, os.Rename(filepath.Dir(secretWith(t, 0o755, 0o644)), filepath.Dir(below)))
	volume := secretWith(t, 0o755, 0o644)
	succeed(t, os.Symlink(".", filepath.Join(filepath.Dir(volume), "..data")))
	for _, c := range []struct {
		name, path string
		change     func(*Options)
		want       string
	}{
		{"mode 600", secretWith(t, 0o755, 0o600), nil, ""},
		{"mode 644", secretWith(t, 0o755, 0o644), nil, everybody},
		{"a directory that cannot be listed", secretWith(t, 0o711, 0o644), nil, everybody},
		{"a private directory", secretWith(t, 0o700, 0o644), nil, ""},
		{"a private directory further up", below, nil, ""},
		{"a private link to a public file", link(0o700, secretWith(t, 0o755, 0o644)), nil, everybody},
		{"a public link to a private file", link(0o755, secretWith(t, 0o700, 0o644)), nil, ""},
		{"the applications' file", secretWith(t, 0o755, 0o640), nil, applications},
		{"the applications' directory", secretWith(t, 0o750, 0o644), nil, applications},
		{"another group's file", secretWith(t, 0o755, 0o640), func(o *Options) { o.SocketGroup = strconv.Itoa(secretsGroup + 1) }, ""},
		{"the service's group", secretWith(t, 0o755, 0o640), func(o *Options) { o.SocketGroup, o.ServiceGroup = "", secretsGroup }, applications},
		{"a credential", secretWith(t, 0o755, 0o440), func(o *Options) { o.KeyIsCredential = true }, ""},
		{"a public store of credentials", secretWith(t, 0o755, 0o644), func(o *Options) { o.KeyIsCredential = true }, everybody},
		{"a Secret's volume", volume, nil, ""},
		{"a container", secretWith(t, 0o755, 0o644), func(o *Options) { o.InContainer = true }, ""},
	} {
		o := alone(t)
		o.KeyFile, o.SocketGroup = c.path, strconv.Itoa(secretsGroup)
		if c.change != nil {
			c.change(&o)
		}
		if err := o.Validate(); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestEverySecretIsChecked(t *testing.T) {
	path := secretWith(t, 0o755, 0o644)
	for flag, change := range map[string]func(*Options){
		"--key-file":    func(o *Options) { o.KeyFile = path },
		"--tls-key":     func(o *Options) { o.TLSKey = path },
		"--tenants-key": func(o *Options) { o.TenantPort.Key = path },
		"--token-file":  func(o *Options) { o.Role, o.TokenFile = RoleTenant, path },
	} {
		o := alone(t)
		change(&o)
		if err := o.Validate(); !strings.Contains(fmt.Sprint(err), flag+" "+path+": every user") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

// Under systemd, the socket's unit sets the group, and --socket-group has no effect.
func TestGroupOfAnActivatedSocketMayNotReadTheKey(t *testing.T) {
	o := alone(t)
	listener, err := net.Listen("unix", o.Socket)
	succeed(t, err, os.Chown(o.Socket, -1, secretsGroup))
	defer listener.Close()
	o.KeyFile, o.AppListener, o.SocketGroup = secretWith(t, 0o755, 0o640), listener, strconv.Itoa(secretsGroup+1)
	if err := o.Validate(); !strings.Contains(fmt.Sprint(err), "every application") {
		t.Errorf("got %v", err)
	}
}

// After setfacl -m u:7:r, the mode is 640, although the group cannot read the file.
func TestMaskOfAnACLIsNoPermission(t *testing.T) {
	path := secretWith(t, 0o755, 0o600)
	const (
		version = "\x02\x00\x00\x00"
		noID    = "\xff\xff\xff\xff"
		owner   = "\x01\x00\x06\x00" + noID
		user    = "\x02\x00\x04\x00\x07\x00\x00\x00"
		group   = "\x04\x00\x00\x00" + noID
		mask    = "\x10\x00\x04\x00" + noID
		others  = "\x20\x00\x00\x00" + noID
	)
	if err := unix.Setxattr(path, "system.posix_acl_access", []byte(version+owner+user+group+mask+others), 0); err != nil {
		needs.LeaveOut(t, "a /tmp with POSIX ACLs")
	}
	if canRead(secretsGroup, path) {
		t.Error("the group counts as a reader")
	}
}
