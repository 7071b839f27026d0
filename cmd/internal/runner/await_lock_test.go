package runner

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/console"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// Logs show that jobs pile up. Each job writes one line when its wait is unusually long,
// even if the agent could not answer the first question.
func TestLogsAreToldOfALongWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var out bytes.Buffer
		log := console.OpenLog(&out)
		asked, began := 0, time.Now()
		reportHolder(ctx, log, Terms{}, func(context.Context) (raftlock.LockInfo, error) {
			if asked++; asked == 1 {
				return raftlock.LockInfo{}, errors.New("no leader")
			}
			return raftlock.LockInfo{Name: "a", Held: true, Owner: "uid:0@vm", Agent: "vm", Token: 7, Waiters: 2, PID: 42, Command: "backup.sh"}, nil
		})
		const want = `raftlock: waiting for "a": held by "backup.sh" (pid 42) of "uid:0@vm" with token 7 in exclusive mode, 2 in the queue` + "\n"
		took := time.Since(began)
		log.Close()
		if out.String() != want || took != 2*logNoticeAfter {
			t.Errorf("after %v: %q", took, out.String())
		}
	})
}
