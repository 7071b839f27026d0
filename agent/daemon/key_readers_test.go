package daemon

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Under systemd, the socket's unit sets the group, and --socket-group has no effect.
func TestWarningIfTheGroupOfAnActivatedSocketCanReadTheKey(t *testing.T) {
	o := alone(t)
	o.KeyFile = filepath.Join(t.TempDir(), "key")
	write(t, o.KeyFile, newKey(t))
	if got := o.GroupWithoutKey(7); got != 7 {
		t.Errorf("without a socket, the group is %d, want the agent's", got)
	}
	listener, err := net.Listen("unix", o.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	group := cmp.Or(os.Getegid(), 61000) // root's group is not checked
	if err := errors.Join(os.Chown(o.Socket, -1, group), os.Chown(o.KeyFile, -1, group), os.Chmod(o.KeyFile, 0o640)); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	o.AppListener, o.Socket, o.SocketGroup, o.Log = listener, "", "7", slog.New(slog.NewTextHandler(&log, nil))
	if err := (&Daemon{opt: o}).openTrust(); err != nil || !strings.Contains(log.String(), "can read the key file") {
		t.Errorf("%v; the log has:\n%s", err, &log)
	}
}
