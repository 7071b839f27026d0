//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/cmd/internal/listener"
	"github.com/raftlock/raftlock/internal/shell"
)

// applyDev sets the defaults of --dev, if --dev is given, for all settings that were not
// given.
func (f *flags) applyDev(s *pflag.FlagSet) error {
	if !f.opt.Dev {
		if f.devDir != "" {
			return errors.New("--dev-dir needs --dev: add --dev, or use --data-dir and --socket")
		}
		return nil
	}
	dir, err := f.devDirectory()
	if err != nil {
		return err
	}
	dev := options.Dev(dir)
	for name, value := range map[string]string{
		"data-dir": dev.DataDir, "socket": dev.Socket, "admin-socket": dev.AdminSocket, "expect": strconv.Itoa(dev.Expect),
		"gossip-port": strconv.Itoa(dev.GossipPort), "peer-port": strconv.Itoa(dev.PeerPort),
		"join-only": strconv.FormatBool(dev.JoinOnly),
		"log-level": "warn", // so that logs do not scroll the usage hints away
	} {
		if flag := s.Lookup(name); !flag.Changed || f.isForClients(name) {
			if err := flag.Value.Set(value); err != nil {
				return err
			}
			f.origins[name] = "--dev"
		}
	}
	return nil
}

// isForClients reports whether to ignore a socket's environment variable.
// An explicit --dev-dir overrides the variable, which was probably exported
// for another agent's clients.
func (f *flags) isForClients(name string) bool {
	return isSocket(name) && f.origins[name] == variable(name) && f.origins["dev-dir"] == "--dev-dir"
}

func (f *flags) devDirectory() (string, error) {
	if f.devDir != "" {
		dir, err := homePath(f.devDir)
		if err != nil {
			return "", fmt.Errorf("--dev-dir %w", err)
		}
		return filepath.Abs(dir)
	}
	if state := os.Getenv("XDG_STATE_HOME"); state != "" {
		return filepath.Join(state, "raftlock-dev"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("no home directory (%w): give --dev-dir", err)
	}
	return filepath.Join(home, ".local", "state", "raftlock-dev"), nil
}

// raftlockPath returns the CLI's name for printed commands. A CLI in this executable's
// directory (as after "make run") gets its full path, since it may not be in PATH.
func raftlockPath() string {
	if exe, err := os.Executable(); err == nil {
		if beside := filepath.Join(filepath.Dir(exe), "raftlock"); pathExists(beside) {
			return shell.Quote(beside)
		}
	}
	return "raftlock"
}

// printNextCommands prints getting-started commands for --dev.
func printNextCommands(w io.Writer, o options.Options) {
	page := ""
	if o.HTTP != "" {
		page = "Its page: http://" + o.HTTP + "\n"
	}
	script := `echo "holding with token $RAFTLOCK_TOKEN"; ` + raftlockPath() + " get hello"
	_, _ = fmt.Fprintf(w, `A RaftLock of one host. Its socket: %s
%sIts state is kept in %s. Ctrl-C stops the agent. In another terminal, type:

  export RAFTLOCK_SOCKET=%s
  export RAFTLOCK_ADMIN_SOCKET=%s
  %s run hello -- sh -c %s

`, o.Socket, page, o.DataDir, shell.Quote(o.Socket), shell.Quote(o.AdminSocket), raftlockPath(), shell.Quote(script))
}

// alreadyRunning adds advice to the error when another --dev agent uses the same directory,
// as after a second "make run".
func alreadyRunning(err error, opt options.Options) error {
	if !opt.Dev || !errors.Is(err, datadir.ErrInUse) {
		return err
	}
	text := fmt.Sprintf("an agent started with --dev is running already. To use it:\n\n"+
		"  export RAFTLOCK_SOCKET=%s\n  export RAFTLOCK_ADMIN_SOCKET=%s\n  %s status\n\n"+
		"To start another one beside it, give it its own directory: --dev-dir DIR", shell.Quote(opt.Socket), shell.Quote(opt.AdminSocket), raftlockPath())
	if pid := listener.PID(opt.Socket); pid != 0 {
		text += fmt.Sprintf("\nTo stop it: kill %d", pid)
	}
	return errors.New(text)
}
