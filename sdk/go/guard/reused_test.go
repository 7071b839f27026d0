package guard

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/raftlock/raftlock/sdk/go/internal/reused"
)

func TestNamesAreCopied(t *testing.T) {
	guards(t, func(t *testing.T, g *Guard) {
		var m reused.Memory
		for _, token := range []uint64{5, 7, 7} { // a new resource, a higher token, and the same token
			if err := g.Check(m.String("order"), token); err != nil {
				t.Fatal(err)
			}
			err := g.Check(m.String("order"), token-1)
			m.Overwrite()
			want := StaleError{Resource: "order", Token: token - 1, Highest: token}
			if stale, ok := errors.AsType[*StaleError](err); !ok || *stale != want {
				t.Errorf("after token %d, the error is %+v", token, stale)
			}
			if err := g.Check("order", token-1); !errors.Is(err, ErrStale) {
				t.Fatalf("after token %d, a lower one gives %v", token, err)
			}
		}
	})
}

// A turn lasts as long as anybody has it or waits for it, so it outlives the call that made it.
func TestTurnOutlivesItsFirstCallersName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m reused.Memory
		g, finish := InMemory(), make(chan struct{})
		defer close(finish)
		write := func(context.Context) error { <-finish; return nil }
		_ = g.Do(t.Context(), m.String("order"), 1, func(context.Context) error {
			go func() { _ = g.Do(t.Context(), "order", 2, write) }()
			synctest.Wait()
			return nil
		})
		synctest.Wait()
		m.Overwrite()
		go func() { _ = g.Check("order", 3) }()
		synctest.Wait()
		if g.Highest("order") != 2 {
			t.Errorf("the highest token is %d while the write with token 2 runs", g.Highest("order"))
		}
	})
}

// A compaction uses the path long after Open. Resolving its links makes the copy.
func TestPathIsCopied(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	for _, file := range []string{"new", "existing"} {
		var m reused.Memory
		g, err := Open(m.String(path))
		if err != nil {
			t.Fatal(err)
		}
		m.Overwrite()
		if _, err := g.log.disk.read(g.log.name); err != nil {
			t.Errorf("%s file: %v", file, err)
		}
		_ = g.Close()
	}
}
