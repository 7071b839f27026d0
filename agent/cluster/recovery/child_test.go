package recovery

import (
	"context"
	"testing"
	"testing/synctest"
)

// A voter has seen a cluster that was made from its own one by mistake. When its own cluster
// has a leader again, it forgets the other one. So after a power cut it votes.
func TestChildIsForgottenWhenTheClusterWorks(t *testing.T) {
	d := voterOf(t, "old", oldServer)
	if err := (record{Version: recordVersion, Child: "old-1-9c41d7e0", Disowned: []string{"old-1-07b3aa15"}}).save(d); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		r := recoveryOn(t, d)
		leader := false
		r.cfg.Reached = func() bool { return leader }
		for _, leader = range []bool{false, true} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*watchInterval)
			if err := r.Watch(ctx); err != nil {
				t.Fatal(err)
			}
			cancel()
			rec, err := load(d)
			if err != nil || (rec.Child == "") != leader || len(rec.Disowned) != 1 {
				t.Errorf("with a leader: %t; the record is %+v, %v", leader, rec, err)
			}
		}
	})
}
