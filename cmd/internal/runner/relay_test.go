//go:build linux && !portable

package runner

import (
	"bytes"
	"context"
	"encoding/gob"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Ctrl-Z and "fg" both reach the group before the witness runs, so it reports only SIGCONT. The job
// must not be suspended afterwards.
func TestCtrlZThatTheWitnessMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		signals := make(chan os.Signal, 2)
		signals <- syscall.SIGTSTP
		signals <- syscall.SIGCONT
		var sent bytes.Buffer
		relay(ctx, signals, nil, &witness{process: &os.Process{}, seen: map[syscall.Signal]time.Time{syscall.SIGCONT: time.Now()}}, &line{encoder: gob.NewEncoder(&sent)})

		var got []order
		for orders := gob.NewDecoder(&sent); sent.Len() > 0; {
			var o order
			if err := orders.Decode(&o); err != nil {
				t.Fatal(err)
			}
			got = append(got, o)
		}
		want := []order{{Arrived: syscall.SIGTSTP}, {Arrived: syscall.SIGCONT}, {Forward: syscall.SIGCONT, SentToGroup: true}}
		if !slices.Equal(got, want) {
			t.Errorf("the warden got %+v, want %+v", got, want)
		}
	})
}
