package leader

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutlookNamesWhoKeepsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		l := v.start()
		defer v.stop()
		l.LimitState(8 << 10)
		for i := range 30 {
			v.takeKept(fmt.Sprint("order/", i), time.Minute)
			if got := l.KeptOutlook(); i < 10 && got != nil {
				t.Fatalf("with a few locks: %q", got)
			}
		}
		if got := l.KeptOutlook().GetText(); !strings.Contains(got, "of the room for 8.0 KiB; uid:1 has the largest share, with 30 locks") {
			t.Errorf("half full: %s", got)
		}
		time.Sleep(2 * time.Minute)
		if got := l.KeptOutlook(); got != nil {
			t.Errorf("after their minimum time: %q", got)
		}
	})
}

func TestRefusalCallsOnlyAFullDiskFull(t *testing.T) {
	const readOnly = "read-only file system"
	for _, c := range []struct {
		fault    string
		stateMax int64
		full     bool
	}{{"", 0, true}, {readOnly, 0, false}, {readOnly, 100, true}} { // in the last, a majority can write
		var l Leader
		l.NoteDiskFault(c.fault)
		got := l.room.refusal(100, c.stateMax)
		if strings.Contains(got, "free disk space") != c.full || strings.Contains(got, readOnly) == c.full {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
