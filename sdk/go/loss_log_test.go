package raftlock

import (
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedLoggerDelaysNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, stderr := io.Pipe()
		f := newFake(t)
		s := f.session(WithLogger(slog.New(slog.NewTextHandler(stderr, nil))))
		defer func() { _, _ = unread.Close(), s.Close(t.Context()) }()

		<-granted(t)(s.Lock(t.Context(), "logged", WithHoldAtMost(time.Second))).Lost()
		l := mustLock(t, s, "next")
		working := l.Context()
		f.with(func() { f.silent = true })
		synctest.Wait()
		time.Sleep(l.Left())
		synctest.Wait()
		if working.Err() == nil {
			t.Error("the lock's context has not ended at its deadline")
		}
	})
}
