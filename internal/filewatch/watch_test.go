package filewatch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAChangeCountsWhenTwoReadsAgree(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	synctest.Test(t, func(t *testing.T) {
		write(t, path, "first")
		known, err := Read(path)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		calls := make(chan string, 1)
		go Run(ctx, known, func(contents []string, err error) { calls <- fmt.Sprint(contents, err != nil) }, path)
		time.Sleep(Interval / 2)
		for i, step := range []struct {
			do   func()
			want string // the call after it
		}{
			{func() { write(t, path, "sec") }, ""},
			{func() { write(t, path, "second") }, ""},
			{func() {}, "[second] false"},
			{func() {}, ""},
			{func() { os.Remove(path) }, ""},
			{func() {}, "[] true"},
			{func() { write(t, path, "second") }, ""},
			{func() {}, "[second] false"},
		} {
			step.do()
			time.Sleep(Interval)
			synctest.Wait()
			var got string
			select {
			case got = <-calls:
			default:
			}
			if got != step.want {
				t.Fatalf("after step %d: got %q, want %q", i, got, step.want)
			}
		}
		stop()
		synctest.Wait()
	})
}

func TestReadRefusesWhatIsNoSmallFile(t *testing.T) {
	dir := t.TempDir()
	large, pipe := filepath.Join(dir, "large"), filepath.Join(dir, "pipe")
	write(t, large, strings.Repeat("x", sizeMax+1))
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{large, pipe, dir, filepath.Join(dir, "missing")} {
		if contents, err := Read(path); err == nil || contents != nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v, %v", path, contents, err)
		}
	}
}
