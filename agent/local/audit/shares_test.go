package audit

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestAFloodLosesOnlyItsOwnEventsAndIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var spare atomic.Int64
		path := filepath.Join(t.TempDir(), "audit.log")
		l, err := openFile(file{path: path, spare: func(*unix.Statfs_t) int64 { return spare.Load() }}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		const flood = 20_000
		for range flood {
			l.Record(Event{What: OfTenant + "grant", Tenant: "shop", Lock: strings.Repeat("x", textMax)})
		}
		l.Record(Event{What: OfTenant + "grant", Tenant: "bank"})
		l.Record(Event{What: Took})
		synctest.Wait()
		if got := l.Trouble().GetText(); !strings.Contains(got, "cannot be written") {
			t.Errorf("with a full disk, the trouble is %q", got)
		}

		spare.Store(1)
		time.Sleep(time.Second)
		written, dropped := map[string]int{}, map[string]int{}
		for _, x := range read(t, path) {
			if x.What == Dropped {
				dropped[x.Tenant] += x.Events
			} else {
				written[x.Tenant]++
			}
		}
		if written["bank"] != 1 || written[""] != 1 || written["shop"]+dropped["shop"] != flood {
			t.Errorf("written: %v; dropped: %v", written, dropped)
		}
		if got := l.Trouble().GetText(); !strings.Contains(got, fmt.Sprintf("has lost %d events", dropped["shop"])) {
			t.Errorf("after %d were dropped, the trouble is %q", dropped["shop"], got)
		}
		time.Sleep(lossReportedFor)
		if got := l.Trouble().GetText(); got != "" {
			t.Errorf("long after, the trouble is %q", got)
		}
	})
}
