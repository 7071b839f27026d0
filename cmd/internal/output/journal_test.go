package output

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLevelsBecomePriorities(t *testing.T) {
	var out strings.Builder
	log := slog.New(JournalHandler(&out, func(to io.Writer) slog.Handler {
		return slog.NewJSONHandler(to, &slog.HandlerOptions{Level: slog.LevelDebug})
	}))
	log.Debug("a")
	log.Info("b")
	log.With("lock", "x").Warn("c")
	log.WithGroup("raft").Error("two\nlines")
	if !regexp.MustCompile(`^<7>{.*}\n<6>{.*}\n<4>{.*"lock":"x"}\n<3>{.*}\n$`).MatchString(out.String()) {
		t.Errorf("the log:\n%s", &out)
	}
}

func TestOnlyTheNamedFileIsTheJournal(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	w := &Writer{file: int(file.Fd())}
	var stat unix.Stat_t
	if err := unix.Fstat(w.file, &stat); err != nil {
		t.Fatal(err)
	}
	same, other := fmt.Sprintf("%d:%d", stat.Dev, stat.Ino), fmt.Sprintf("%d:%d", stat.Dev, stat.Ino+1)
	for stream, want := range map[string]bool{same: true, other: false, "": false} {
		t.Setenv("JOURNAL_STREAM", stream)
		if got := ToJournal(w); got != want {
			t.Errorf("JOURNAL_STREAM=%s, and the file is %s: got %v", stream, same, got)
		}
	}
}
