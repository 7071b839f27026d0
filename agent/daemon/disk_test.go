package daemon

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDiskProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p diskProbe
		thawed := make(chan struct{})
		p.start(func() { <-thawed })
		time.Sleep(diskTimeout - time.Millisecond)
		if p.hangs() {
			t.Error("a slow write counts as hanging")
		}
		p.start(func() { t.Error("a second write begins while the first hangs") })
		time.Sleep(time.Millisecond)
		if !p.hangs() {
			t.Errorf("the disk does not hang after %s", diskTimeout)
		}
		close(thawed)
		synctest.Wait()
		if p.hangs() {
			t.Error("the disk hangs although the write has finished")
		}
	})
}
