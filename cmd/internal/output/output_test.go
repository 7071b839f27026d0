package output

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// on opens a Writer for a file of the test.
func on(t *testing.T, f *os.File) *Writer {
	t.Helper()
	w, err := Open(int(f.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func pipe(t *testing.T) (read, write *os.File) {
	t.Helper()
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = read.Close(), write.Close() })
	return read, write
}

// Nobody reads the pipe at first. Every Write returns, and warnings still find room
// after a flood of other lines. When the test reads the pipe, the lines arrive in their
// order, and reports say how many are missing.
func TestPipeThatNobodyReads(t *testing.T) {
	read, write := pipe(t)
	w := on(t, write)
	log := slog.New(w.Handler(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})))
	const flood = 20000
	filler := strings.Repeat("x", 200)
	for n := range flood {
		log.Info("flood", "n", n, "filler", filler)
	}
	log.Warn("a warning")

	// If the flood is faster than the Writer's goroutine, lines are left out before the pipe is
	// full too. Then there are several gaps and reports.
	in, last, came, leftOut, warned := bufio.NewScanner(read), -1, 0, 0, false
	for (!warned || came+leftOut < flood) && in.Scan() {
		var n int
		switch text := in.Text(); {
		case strings.Contains(text, "a warning"):
			warned = true
		case strings.Contains(text, "log lines were left out"):
			_, rest, _ := strings.Cut(text, "lines=")
			if _, err := fmt.Sscan(rest, &n); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			leftOut += n
		default:
			if _, err := fmt.Sscanf(text, "level=INFO msg=flood n=%d", &n); err != nil || n <= last {
				t.Fatalf("after line %d came %q: %v", last, text, err)
			}
			last, came = n, came+1
		}
	}
	if !warned || leftOut == 0 || came+leftOut != flood {
		t.Errorf("%d lines came and %d were reported as left out, of %d; warning: %v", came, leftOut, flood, warned)
	}
	log.Info("after it")
	if !in.Scan() || !strings.Contains(in.Text(), "after it") {
		t.Errorf("after the report came %q", in.Text())
	}
	w.Close()
}

// The line is longer than the pipe, and longer than what is written at once.
func TestLongLineStaysWhole(t *testing.T) {
	read, write := pipe(t)
	w := on(t, write)
	long := strings.Repeat("long", 200_000)
	for range 2 {
		_, _ = fmt.Fprintln(w, long)
		if text, err := bufio.NewReader(read).ReadString('\n'); text != long+"\n" {
			t.Errorf("%d bytes came of %d: %v", len(text), len(long)+1, err)
		}
	}
	w.Close()
}

// A named pipe loses its reader, and later gets another one. No line is lost.
func TestReaderThatComesBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	open := func(flag int) *os.File {
		f, err := os.OpenFile(path, flag|unix.O_NONBLOCK, 0)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	first := open(os.O_RDONLY)
	write := open(os.O_WRONLY)
	defer func() { _ = write.Close() }()
	w := on(t, write)
	_ = first.Close()
	_, _ = io.WriteString(w, "kept\n")
	second := open(os.O_RDONLY)
	defer func() { _ = second.Close() }()
	for text := ""; text != "kept\n"; {
		b := make([]byte, 100)
		n, err := second.Read(b) // io.EOF until the Writer has tried again
		if text += string(b[:n]); err != nil && err != io.EOF {
			t.Fatal(err)
		}
	}
	w.Close()
}

// Close returns in time even if the lines cannot be written, and reports no error.
func TestCloseIsBounded(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = full.Close() }()
	_, blocked := pipe(t)
	broken, unread := pipe(t)
	_ = broken.Close()
	for name, f := range map[string]*os.File{"a full disk": full, "a pipe that nobody reads": blocked, "a pipe without a reader": unread} {
		t.Run(name, func(t *testing.T) {
			w := on(t, f)
			for range 1000 {
				_, _ = io.WriteString(w, strings.Repeat("line", 50)+"\n")
			}
			w.Close()
			<-w.done
		})
	}
}

// logrotate renames the file. After Reopen there is a new file with the same mode.
func TestReopenAfterRename(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	w := on(t, f)
	_, _ = io.WriteString(w, "old\n")
	for text := []byte(nil); len(text) == 0; { // until the goroutine has written it
		if text, err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	if at, err := w.Reopen(); at != path || err != nil {
		t.Fatal(at, err)
	}
	_, _ = io.WriteString(w, "new\n")
	w.Close()
	if _, err := io.WriteString(f, "crash\n"); err != nil { // the original descriptor writes to the new file too
		t.Error(err)
	}
	for name, want := range map[string]string{path + ".1": "old\n", path: "new\ncrash\n"} {
		if text, err := os.ReadFile(name); string(text) != want {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("%v, %v", info, err)
	}
	_, unnamed := pipe(t)
	w = on(t, unnamed)
	if at, err := w.Reopen(); at != "" || err != nil {
		t.Errorf("a pipe was opened again: %q, %v", at, err)
	}
	w.Close()
}
