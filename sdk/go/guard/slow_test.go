package guard

import (
	"context"
	"errors"
	stdlog "log"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWriteOutlastsItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		g := InMemory()
		ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, "trace"), time.Second)
		defer cancel()
		err := g.Do(ctx, "a", 1, func(ctx context.Context) error {
			time.Sleep(2 * time.Second)
			if _, limited := ctx.Deadline(); limited || ctx.Value(key{}) != "trace" {
				t.Errorf("the write's context is %v", ctx)
			}
			return ctx.Err()
		})
		if err != nil {
			t.Error(err)
		}
		err = g.Do(ctx, "a", 2, func(context.Context) error { return nil })
		if !errors.Is(err, context.DeadlineExceeded) || g.Highest("a") != 1 {
			t.Errorf("a caller that had left got %v, and the highest token is %d", err, g.Highest("a"))
		}
	})
}

// lines passes each line of a log on.
type lines chan string

func (l lines) Write(p []byte) (int, error) { l <- string(p); return len(p), nil }

func TestASlowWriteIsLogged(t *testing.T) {
	defer stdlog.SetOutput(stdlog.Writer())
	synctest.Test(t, func(t *testing.T) {
		said := make(lines, 10)
		stdlog.SetOutput(said)
		for i, takes := range []time.Duration{9 * time.Second, 11 * time.Second} {
			_ = InMemory().Do(t.Context(), "report", 7, func(context.Context) error { time.Sleep(takes); return nil })
			time.Sleep(time.Minute)
			if len(said) != i {
				t.Fatalf("a write of %v logged %d lines, want %d", takes, len(said), i)
			}
		}
		if line := <-said; !strings.Contains(line, "resource=report token=7") {
			t.Errorf("the log says %s", line)
		}
	})
}
