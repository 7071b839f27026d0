package daemon

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// startedAt returns an agent that has stored each of the addresses in turn, as its starts do.
func startedAt(t *testing.T, addresses ...string) *Daemon {
	t.Helper()
	data, err := openDataDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = data.close() })
	d := &Daemon{opt: Options{DataDir: data.path}, data: data, follows: "198.51.100.0/29", log: slog.New(slog.DiscardHandler)}
	for _, d.opt.Bind = range addresses {
		if err := d.rememberAddress(); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func TestFormerAddressIsTheOneBeforeAllChanges(t *testing.T) {
	const own, floating, other = "198.51.100.4", "198.51.100.5", "198.51.100.6"
	for _, c := range []struct {
		starts []string
		former string
	}{
		{[]string{own}, ""},
		{[]string{own, own}, ""},
		{[]string{own, floating}, own},
		{[]string{own, floating, floating}, own},
		{[]string{own, floating, other}, own},
		{[]string{own, floating, own}, ""},
	} {
		d := startedAt(t, c.starts...)
		if former, err := d.data.Load(formerAddressFile); err != nil || string(former) != c.former {
			t.Errorf("after %v, the former address is %q, %v; want %q", c.starts, former, err, c.former)
		}
		// Older releases read this file too.
		if last, err := d.data.Load(addressFile); err != nil || string(last) != d.opt.Bind {
			t.Errorf("after %v, the last address is %q, %v", c.starts, last, err)
		}
	}
}

func TestFormerAddressIsForgottenAfterTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startedAt(t, "198.51.100.4", "198.51.100.5")
		d.follows = d.opt.Bind // so that the addresses of the test's host are no candidates
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- d.watchAddress(ctx) }()
		time.Sleep(10*time.Minute - time.Second)
		if !d.opt.storedAddress(formerAddressFile).IsValid() {
			t.Error("the former address was forgotten too early")
		}
		time.Sleep(2 * time.Second)
		if former := d.opt.storedAddress(formerAddressFile); former.IsValid() {
			t.Errorf("the former address %s is still stored", former)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
