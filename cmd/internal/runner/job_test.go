package runner

import (
	"bytes"
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

func TestStatusOf(t *testing.T) {
	for _, c := range []struct {
		name string
		err  error
		want int
	}{
		{"not in PATH", &exec.Error{Name: "x", Err: exec.ErrNotFound}, exitcode.NotFound},
		{"no such file", syscall.ENOENT, exitcode.NotFound},
		{"no permission", syscall.EACCES, exitcode.NotRunnable},
		{"no format", syscall.ENOEXEC, exitcode.NotRunnable},
		{"anything else", errors.New("?"), exitcode.NotRunnable},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := statusOf(c.err); got != c.want {
				t.Errorf("%d, want %d", got, c.want)
			}
		})
	}
}

func TestValidateSaysAll(t *testing.T) {
	c := Config{TTL: time.Millisecond, StopTimeout: time.Second, Try: true, Wait: time.Second}
	err := c.Validate()
	if err == nil {
		t.Fatal("accepted")
	}
	if lines := bytes.Count([]byte(err.Error()), []byte("\n")); lines != 4 {
		t.Errorf("%d lines: %v", lines+1, err)
	}
}
