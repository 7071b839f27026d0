package consensus

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

func TestValidateNamesEverything(t *testing.T) {
	err := DefaultConfig().Validate()
	if err == nil {
		t.Fatal("an empty configuration is valid")
	}
	for _, want := range []string{
		"server id", "address", "cluster id", "transport", "log store", "stable store", "snapshot store",
		"Asker", "Lead is", "wall clock", "log is missing", "Fatal",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not named in:\n%v", want, err)
		}
	}
}

func TestValidate(t *testing.T) {
	c := &cluster{t: t, net: rafttest.NewNetwork()}
	m := &member{id: "s0", addr: "s0:1", disk: rafttest.NewDisk(), snapshots: raft.NewInmemSnapshotStore(), side: &recorder{}}
	tests := []struct {
		name   string
		change func(*Config)
		want   string
	}{
		{"defaults", func(*Config) {}, ""},
		{"no pre-vote", func(c *Config) { c.Transport = struct{ raft.Transport }{c.Transport} }, "pre-vote"},
		{"timeout within an election", func(c *Config) { c.ApplyTimeout = time.Second }, "ApplyTimeout"},
		{"no queue", func(c *Config) { c.QueueMax = 0 }, "QueueMax"},
		{"queue below an entry", func(c *Config) { c.QueueBytesMax = 100 }, "QueueBytesMax"},
		{"lease above heartbeat", func(c *Config) { c.LeaderLease = time.Hour }, "LeaderLeaseTimeout"},
		{"no confirm", func(c *Config) { c.ConfirmTimeout = 0 }, "ConfirmTimeout"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cfg := c.config(m)
			tt.change(&cfg)
			err := cfg.Validate()
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

// Two starts from one backup must not draw the same numbers.
func TestDefaultRandomDoesNotRepeat(t *testing.T) {
	const n = 1 << 62
	if a, b := DefaultConfig().Random(n), DefaultConfig().Random(n); a == b || max(a, b) >= n {
		t.Errorf("it draws %d and %d", a, b)
	}
}
