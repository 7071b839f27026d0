package hraft

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

func TestSlowWritesAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		disk, hooks := rafttest.NewDisk(), testHooks()
		hooks.Log = slog.New(slog.NewTextHandler(&log, nil))
		store := logStore{disk, newRaft(Config{Logs: disk}, hooks)}
		for i, delay := range []time.Duration{100 * time.Millisecond, time.Second, time.Second, time.Minute} {
			disk.Change(func() { disk.Delay = delay })
			if err := store.store([]*raft.Log{{Index: uint64(i + 1), Term: 1}}); err != nil {
				t.Fatal(err)
			}
		}
		if got := log.String(); strings.Count(got, "slow disk") != 2 || !strings.Contains(got, "took=1m0s suppressed=1") {
			t.Error(got)
		}
	})
}
