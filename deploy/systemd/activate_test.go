package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// systemd-socket-activate hands its socket to the program at the first
// connection, as a socket unit does.
func TestSocketActivate(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "systemd-socket-activate")
	dir := t.TempDir()
	path := filepath.Join(dir, "app.sock")
	cmd := exec.Command("systemd-socket-activate", "--listen="+path, "--fdname=app",
		filepath.Join(bin, "raftlock-sidecar"), "--dev", "--dev-dir", filepath.Join(dir, "dev"), "--gossip-port", "0", "--peer-port", "0")
	cmd.Env = append(os.Environ(), "RAFTLOCK_NAME=activated")
	devagent.Run(t, cmd)
	devagent.Until(t, patience, "the agent answers", func() error {
		if _, err := net.Dial("unix", path); err != nil {
			return err
		}
		if out, err := exec.Command(filepath.Join(bin, "raftlock"), "--socket", path, "status").CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	if _, err := os.Stat(filepath.Join(dir, "dev", "raftlock.sock")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("it made a socket of its own as well: %v", err)
	}
}
