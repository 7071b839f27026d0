package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// said collects what the Log tells the agent's own log.
type said struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *said) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *said) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func (s *said) log() *slog.Logger { return slog.New(slog.NewTextHandler(s, nil)) }

func open(t *testing.T, path string) (*Log, *said) {
	t.Helper()
	s := &said{}
	l, err := Open(path, s.log())
	if err != nil {
		t.Fatal(err)
	}
	return l, s
}

// read returns the lines of a file. Every line has to be JSON.
func read(t *testing.T, path string) (lines []Line) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, string(text))
}

func parse(t *testing.T, text string) (lines []Line) {
	t.Helper()
	for one := range strings.Lines(text) {
		var x Line
		if err := json.Unmarshal([]byte(one), &x); err != nil || !strings.HasSuffix(one, "\n") {
			t.Fatalf("%q: %v", one, err)
		}
		lines = append(lines, x)
	}
	return lines
}

func TestLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l, _ := open(t, path)
		l.Record(Event{
			What: Took, Lock: "bank/<1>", Token: 7, Caller: Caller{User: "uid:1000", PID: 42, Command: "worker"}, TraceID: "0af7",
		})
		l.Close()
		text, err := os.ReadFile(path)
		const want = `{"time":"2000-01-01T00:00:00Z","event":"took","lock":"bank/<1>","token":7,"user":"uid:1000","pid":42,"command":"worker","trace_id":"0af7"}` + "\n"
		if string(text) != want || err != nil {
			t.Errorf("%s, %v", text, err)
		}
	})
	var none *Log
	none.Record(Event{})
	none.Reopen()
	none.Close()
}

// fifo makes a named pipe. It takes 64 KiB before a write to it blocks.
func fifo(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Nobody reads the pipe at first. Record returns all the same, and later every event is in the
// log, or was counted in the place where it is missing.
func TestFullPipe(t *testing.T) {
	needs.Slow(t)
	path := fifo(t)
	l, said := open(t, path)
	const events = 20_000
	for n := range events {
		l.Record(Event{What: Took, Token: uint64(n + 1), Detail: strings.Repeat("x", 1000)})
	}
	if !strings.Contains(said.String(), "dropping events") {
		t.Errorf("the agent's log has no warning: %s", said)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	go l.Close() // after the last line, it closes the pipe
	next, gaps := 1, 0
	for in := bufio.NewScanner(f); in.Scan(); {
		x := parse(t, in.Text()+"\n")[0]
		if x.Event.What == Dropped {
			next += x.Events
			gaps++
			continue
		}
		if int(x.Token) != next {
			t.Fatalf("event %d where %d should be", x.Token, next)
		}
		next++
	}
	if next != events+1 || gaps != 1 {
		t.Errorf("%d events and %d gaps, want %d and one", next-1, gaps, events)
	}
}

// Record and Close return although the pipe takes nothing.
func TestCloseIsBounded(t *testing.T) {
	path := fifo(t)
	l, said := open(t, path)
	recorded := make(chan struct{})
	go func() {
		for range 1000 {
			l.Record(Event{What: Took, Detail: strings.Repeat("x", 1000)})
		}
		close(recorded)
	}()
	select {
	case <-recorded:
	case <-time.After(10 * time.Second):
		t.Fatal("Record waits for the pipe")
	}
	l.Close()
	if !strings.Contains(said.String(), "the last events are lost") {
		t.Errorf("the agent's log has no warning: %s", said)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	go func() { _, _ = bufio.NewReader(f).WriteTo(&bytes.Buffer{}) }()
	<-l.done
}

// The disk is full for a while. What was recorded meanwhile is written later.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		said := &said{}
		var free atomic.Int64
		l, err := openFile(file{path: path, spare: func(*unix.Statfs_t) int64 { return free.Load() }}, said.log())
		if err != nil {
			t.Fatal(err)
		}
		l.Record(Event{What: Took, Lock: "a"})
		time.Sleep(time.Minute)
		if got := read(t, path); len(got) != 0 {
			t.Errorf("written to a full disk: %v", got)
		}
		if n := strings.Count(said.String(), "cannot be written"); n != 1 {
			t.Errorf("%d warnings: %s", n, said)
		}
		free.Store(1)
		time.Sleep(time.Second)
		if got := read(t, path); len(got) != 1 {
			t.Errorf("%v", got)
		}
		free.Store(0)
		l.Record(Event{What: Took, Lock: "b"})
		l.Close()
		if !strings.Contains(said.String(), "the last events are lost") {
			t.Errorf("nothing said about the lost event: %s", said)
		}
	})
}

// A voter whose disk is full stops, so the log leaves some of the disk to it.
func TestSpareOfDisk(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct{ size, free, want int64 }{
		{size: 1000 * gib, free: 3 * gib, want: 2 * gib},
		{size: 1000 * gib, free: gib / 2, want: -gib / 2},
		{size: 20 * gib, free: 2 * gib, want: gib},
		{size: 2000, free: 101, want: 1},
		{size: 0, free: 0, want: 0}, // a file system that does not say
	} {
		if got := spareOf(&unix.Statfs_t{Bsize: 1, Blocks: uint64(c.size), Bavail: uint64(c.free)}); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

// logrotate renames the file, and somebody else deletes it. Each time the log goes on in a new
// file.
func TestNewFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l, _ := open(t, path)
		record := func(lock string) {
			l.Record(Event{What: Took, Lock: lock})
			time.Sleep(time.Millisecond)
		}
		record("a")
		if err := os.Rename(path, path+".1"); err != nil {
			t.Fatal(err)
		}
		record("b")
		l.Reopen()
		record("c")
		if err := os.Rename(path, path+".2"); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(path, 0o700); err != nil { // a new file cannot be made
			t.Fatal(err)
		}
		l.Reopen()
		record("d")
		for name, want := range map[string]bool{path + ".1": false, path + ".2": true, path: false} {
			if info, err := os.Stat(name); err != nil || l.WritesTo(info) != want {
				t.Errorf("WritesTo(%s) is not %t: %v", name, want, err)
			}
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		l.Reopen()
		record("e")
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // it does not wait for the next event
		if _, err := os.Stat(path); err != nil {
			t.Error(err)
		}
		record("f")
		l.Close()
		for name, want := range map[string]string{path + ".1": "ab", path + ".2": "cd", path: "f"} {
			got := ""
			for _, x := range read(t, name) {
				got += x.Lock
			}
			if got != want {
				t.Errorf("%s has %q, want %q", name, got, want)
			}
		}
	})
}

// A write fails in the middle of a line. The next file has the whole line.
func TestLinesStayWhole(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	x := file{path: filepath.Join(t.TempDir(), "audit.log"), f: w, spare: spareOf}
	var lines []Line
	for range 2000 {
		lines = append(lines, Line{Event: Event{What: Took, Lock: strings.Repeat("x", 100)}})
	}
	failed := make(chan []byte)
	go func() {
		left, err := x.write(encode(lines))
		if err == nil {
			t.Error("a write to a broken pipe worked")
		}
		failed <- left
	}()
	whole := 0
	for in := bufio.NewReaderSize(r, 16); whole < 10; whole++ {
		if _, err := in.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
	}
	_ = r.Close()
	left := <-failed
	if x.part == 0 {
		t.Fatal("the write ended between two lines, so this test shows nothing")
	}
	if err := x.open(); err != nil {
		t.Fatal(err)
	}
	if left, err = x.write(left); len(left) > 0 || err != nil {
		t.Error(len(left), err)
	}
	if n := len(read(t, x.path)); n < 1000 || n > 2000-10 {
		t.Errorf("%d lines", n)
	}
	_ = x.f.Close()
}

// An earlier agent was killed while it wrote a line. The next one begins a new line.
func TestUnfinishedLineIsEnded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	if err := os.WriteFile(path, []byte(`{"event":"to`), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		l, _ := open(t, path)
		l.Record(Event{What: Took})
		l.Close()
	}
	text, err := os.ReadFile(path)
	if all := strings.SplitAfter(string(text), "\n"); err != nil || len(all) != 4 || all[0] != `{"event":"to`+"\n" {
		t.Errorf("%q, %v", text, err)
	}
}

// A user who is refused all the time does not fill the log, and hides nobody else's events.
func TestRefusalsOfOneUserAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l, _ := open(t, path)
		begin := time.Now()
		for range refusalsMax + 50 {
			l.Record(Event{What: Refused, Caller: Caller{User: "uid:1"}})
			l.Record(Event{What: Took, Caller: Caller{User: "uid:1"}})
		}
		l.Record(Event{What: Refused, Caller: Caller{User: "uid:2"}})
		time.Sleep(2 * time.Second)
		for range refusalsMax + 7 {
			l.Record(Event{What: Refused, Caller: Caller{User: "uid:1"}})
		}
		l.Close()
		got := make(map[string]int)
		for _, x := range read(t, path) {
			got[x.Event.What+" "+x.User]++
			if x.Event.What == Dropped {
				got["missing"] += x.Events
				if x.Since.Before(begin) {
					t.Errorf("missing since %v", x.Since)
				}
			}
		}
		want := map[string]int{"refused uid:1": 2 * refusalsMax, "took uid:1": refusalsMax + 50, "refused uid:2": 1, "dropped uid:1": 2, "missing": 57}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}

// Some characters change what a terminal shows of the whole line. They are escaped.
func TestNamesStayText(t *testing.T) {
	const name = "a\u202eb\u009b31m"
	text := string(encode([]Line{{Event: Event{What: Took, Lock: name}}}))
	if !strings.Contains(text, `"lock":"a\u202eb\u009b31m"`) || parse(t, text)[0].Lock != name {
		t.Errorf("%q", text)
	}
}

// FuzzText checks that names stay text, whatever they contain: an event is one line of
// characters that can be seen, and its values are the ones that were given.
func FuzzText(f *testing.F) {
	for _, text := range []string{
		"bank/1", "a\"}\n{\"event\":\"took\"", "\x00\x1b[2J\x7f\u009b31m", "\u202egnp.exe\u2028", "\xff\xfe", "日本 ü 😀\U000e0001", strings.Repeat("ü", textMax),
	} {
		f.Add(text, text)
	}
	f.Fuzz(func(t *testing.T, lock, command string) {
		e := Event{What: Refused, Lock: lock, Caller: Caller{Command: command}}
		e.shorten()
		text := string(encode([]Line{{Event: e}}))
		if i := strings.IndexFunc(strings.TrimSuffix(text, "\n"), func(r rune) bool { return !unicode.IsPrint(r) }); i >= 0 {
			t.Fatalf("%q has %q", text, text[i:])
		}
		got := parse(t, text)
		if len(got) != 1 || got[0].Event.What != Refused {
			t.Fatalf("%q", text)
		}
		for value, given := range map[string]string{got[0].Lock: lock, got[0].Command: command} {
			if utf8.ValidString(given) && len(given) <= textMax && value != given {
				t.Errorf("%q became %q", given, value)
			}
		}
	})
}

func BenchmarkRecord(b *testing.B) {
	l, err := Open(os.DevNull, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		l.Record(Event{What: Took, Lock: "bank/1", Token: 7, Caller: Caller{User: "uid:1000", PID: 42, Command: "worker"}})
	}
	l.Close()
}
