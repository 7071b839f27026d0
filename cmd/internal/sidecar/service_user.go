//go:build linux || darwin

package sidecar

import (
	"errors"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon"
)

// serviceUser is the User= of raftlock.service. Tests replace it with a user that every host has.
var serviceUser = "raftlock"

// warnOfDeniedFiles adds a warning for each existing file that the service's user cannot use. Root
// can use all, so its check would otherwise pass. They are no errors, because the agent may run as
// somebody else. It reports whether there is such a file.
func (f *flags) warnOfDeniedFiles(s *pflag.FlagSet, settingsFile string) (denied bool) {
	if os.Geteuid() != 0 || f.opt.Dev {
		return false
	}
	who, err := credentialOf(serviceUser)
	if err != nil {
		return false // the service is not installed
	}
	check := func(path string, need access) {
		if need.deniedTo(who, path) {
			denied = true
			f.addWarning("%s: the user %s cannot %s it, so raftlock.service would fail: change the owner or the mode, also of the directories above it",
				path, serviceUser, need.verb)
		}
	}
	check(settingsFile, readAccess)
	for _, name := range files {
		if name == "key-file" && f.opt.KeyIsCredential {
			continue // systemd reads a credential as root, and gives the service a copy
		}
		need := readAccess
		if name == "audit-log" {
			need = writeAccess
		}
		check(s.Lookup(name).Value.String(), need)
	}
	if f.opt.DataDir != daemon.DefaultOptions().DataDir { // systemd sets the owner of that one
		check(f.opt.DataDir, writeAccess)
	}
	return denied
}

// serviceGroup returns the service's group if root checks the settings on its behalf, and else 0.
func (f *flags) serviceGroup() int {
	if os.Geteuid() == 0 && !f.opt.Dev {
		if who, err := credentialOf(serviceUser); err == nil {
			return int(who.Gid)
		}
	}
	return 0
}

// access is a way to use a file, with the option of test(1) that checks it.
type access struct{ verb, option string }

var (
	readAccess  = access{"read", "-r"}
	writeAccess = access{"write to", "-w"}
)

// deniedTo reports whether the file exists, and the user lacks this access. A process of that user
// asks the kernel, so groups, ACLs and the directories above the file all count.
func (a access) deniedTo(who *syscall.Credential, path string) bool {
	if _, err := os.Stat(path); err != nil {
		return false
	}
	test := exec.Command("test", a.option, path)
	test.Env = []string{} // root's variables are not for that user
	test.SysProcAttr = &syscall.SysProcAttr{Credential: who}
	_, denied := errors.AsType[*exec.ExitError](test.Run())
	return denied
}

func credentialOf(name string) (*syscall.Credential, error) {
	account, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	groups, err := account.GroupIds()
	if err != nil {
		return nil, err
	}
	var ids []uint32
	for _, text := range append([]string{account.Uid, account.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}
