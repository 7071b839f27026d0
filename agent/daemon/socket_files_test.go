package daemon

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestADeletedSocketFileGetsOneWarning(t *testing.T) {
	replace := func(path string) error {
		write(t, path+".other", "")
		return os.Rename(path+".other", path)
	}
	for _, c := range []struct {
		name      string
		activated bool
		change    func(path string) error
		want      string
	}{
		{"deleted", false, os.Remove, "restart the agent"},
		{"replaced", false, replace, "restart the agent"},
		{"from systemd", true, os.Remove, "systemctl restart raftlock.socket"},
		{"another mode", false, func(path string) error { return os.Chmod(path, 0o666) }, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			path := filepath.Join(t.TempDir(), "socket")
			write(t, path, "")
			d := &Daemon{log: slog.New(slog.NewTextHandler(&log, nil)), sockets: []socketFile{
				newSocketFile("@abstract", true, "other.socket"), newSocketFile(path, c.activated, "raftlock.socket"),
			}}
			if err := c.change(path); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			if err := d.watchSockets(ctx); err != nil {
				t.Fatal(err)
			}
			if got := log.String(); strings.Count(got, "level=WARN") != min(len(c.want), 1) || !strings.Contains(got, c.want) {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestARunningAgentWatchesBothSocketFiles(t *testing.T) {
	o, ctx, log := alone(t), within(t), make(told, 1000)
	o.Log = slog.New(slog.NewTextHandler(log, nil))
	defer start(t, o)()
	paths := []string{o.Socket, o.AdminSocket}
	for _, path := range paths {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	const warning = "the socket file was deleted"
	got := log.until(t, ctx, warning) + log.until(t, ctx, warning)
	for _, path := range paths {
		if !strings.Contains(got, path) {
			t.Errorf("no warning names %s: %s", path, got)
		}
	}
}
