//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/internal/shell"
)

// alreadyRunning adds advice to the error when another --dev agent uses the same directory,
// as after a second "make run".
func alreadyRunning(err error, opt options.Options) error {
	if !opt.Dev || !errors.Is(err, datadir.ErrInUse) {
		return err
	}
	text := fmt.Sprintf("an agent started with --dev is running already. To use it:\n\n"+
		"  export RAFTLOCK_SOCKET=%s\n  export RAFTLOCK_ADMIN_SOCKET=%s\n  %s status\n\n"+
		"To start another one beside it, give it its own directory: --dev-dir DIR", shell.Quote(opt.Socket), shell.Quote(opt.AdminSocket), raftlockPath())
	if pid, err := listenerPID(opt.Socket); err == nil {
		text += fmt.Sprintf("\nTo stop it: kill %d", pid)
	}
	return errors.New(text)
}
