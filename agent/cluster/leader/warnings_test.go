package leader

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// warnings collects the warnings of a log whose message begins with text.
type warnings struct {
	text  string
	mu    sync.Mutex
	lines []string
}

func (w *warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, rest, ok := strings.Cut(string(line), `level=WARN msg="`+w.text); ok {
		w.lines = append(w.lines, strings.TrimSpace(rest[strings.Index(rest, "lock="):]))
	}
	return len(line), nil
}

// want checks the attributes of the lines since its last call.
func (w *warnings) want(t *testing.T, lines ...string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if fmt.Sprint(w.lines) != fmt.Sprint(lines) {
		t.Errorf("got the warnings %q, want %q", w.lines, lines)
	}
	w.lines = nil
}

func withWarnings(t *testing.T, text string, f func(*testing.T, *voter, *warnings)) {
	withTenants(t, func(t *testing.T, v *voter) {
		w := &warnings{text: text}
		v.stop()
		v.logger = slog.New(slog.NewTextHandler(w, nil))
		v.start()
		f(t, v, w)
	})
}
