package address

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// storyAddresses are loopback addresses, because an agent moves only to one on which it can listen.
var storyAddresses = map[string]netip.Addr{
	"own":      netip.MustParseAddr("127.0.0.4"),
	"floating": netip.MustParseAddr("127.0.0.5"),
	"other":    netip.MustParseAddr("127.0.0.6"),
}

// addressHost runs the part of an agent that chooses its address, on virtual time.
type addressHost struct {
	t      *testing.T
	data   *datadir.Dir
	has    atomic.Pointer[[]netip.Addr]
	at     netip.Addr
	cancel context.CancelFunc
	ended  chan error // nil while the agent is stopped
}

func (h *addressHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *addressHost) start() {
	f := &Follower{settings: Settings{DataDir: h.data.File(".")}, follows: "eth0", problems: new(finding.Board), log: slog.New(slog.DiscardHandler)}
	var err error
	h.at, err = f.settings.chooseAmong(*h.has.Load())
	h.must(err)
	f.settings.Bind = h.at.String()
	f.Remember(h.data)
	// The kernel dates a new file by the real clock, which is decades ahead of the virtual one.
	info, err := os.Stat(h.data.File(formerAddressFile))
	if err == nil && time.Until(info.ModTime()) > 10*365*24*time.Hour {
		h.dateFormer(0)
	}
	ctx, cancel := context.WithCancel(h.t.Context())
	ended := make(chan error, 1)
	h.cancel, h.ended = cancel, ended
	go func() {
		ended <- f.followAddress(ctx, func(string) ([]netip.Addr, error) { return *h.has.Load(), nil })
	}()
	synctest.Wait()
}

// stop is also a crash, because the agent stores nothing when it stops.
func (h *addressHost) stop() {
	h.cancel()
	h.must(<-h.ended)
	h.ended = nil
}

func (h *addressHost) dateFormer(age time.Duration) {
	h.must(os.Chtimes(h.data.File(formerAddressFile), time.Time{}, time.Now().Add(-age)))
}

// wait lets time pass, and then restarts the agent if it has asked for that.
func (h *addressHost) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	select {
	case err := <-h.ended:
		if !errors.Is(err, ErrChanged) {
			h.t.Fatalf("the agent ended with %v", err)
		}
		h.cancel()
		h.start()
	default:
	}
}

// play runs one step of a story.
func (h *addressHost) play(step string) {
	verb, rest, _ := strings.Cut(step, " ")
	duration, _ := time.ParseDuration(rest)
	switch verb {
	case "has": // the host's addresses from now on
		var ips []netip.Addr
		for name := range strings.FieldsSeq(rest) {
			ips = append(ips, storyAddresses[name])
		}
		h.has.Store(&ips)
		h.wait(addressCheckInterval)
	case "start":
		h.start()
	case "stop":
		h.stop()
	case "wait":
		h.wait(duration)
	case "aged": // the file of the former address has this age, as after the clock was set
		h.dateFormer(duration)
	case "left": // by an older release
		h.must(h.data.Save(formerAddressFile, []byte(storyAddresses[rest].String())))
	case "forgotten":
		_, err := os.Stat(h.data.File(formerAddressFile))
		if err == nil {
			h.t.Error("the former address is still stored")
		}
	case "at":
		// The previous release reads the file too.
		stored, err := h.data.Load(addressFile)
		h.must(err)
		if want := storyAddresses[rest]; h.at != want || string(stored) != want.String() {
			h.t.Errorf("the agent is at %s, and has stored %q; want %s (%s)", h.at, stored, want, rest)
		}
	default:
		h.t.Fatalf("unknown step %q", step)
	}
}

func TestAgentKeepsToItsOwnAddress(t *testing.T) {
	if hostLacks(storyAddresses["own"]) {
		needs.LeaveOut(t, "the loopback addresses 127.0.0.4 to 127.0.0.6")
	}
	const (
		boot    = "has own, start, stop, has floating, start, at floating, "
		advised = "has floating, start, has own floating, has own, at floating, "
		both    = "has own floating, "
	)
	for name, story := range map[string]string{
		"boot":                    boot + both + "at own, forgotten, stop, start, at own",
		"boot of the master":      "has own, start, " + both + "stop, has floating, start, " + both + "at own",
		"network stops first":     "has own, start, has, stop, has floating, start, " + both + "at own",
		"two boots":               boot + "wait 5m, stop, start, " + both + "at own",
		"second boot has both":    boot + "stop, " + both + "start, at own",
		"second boot has own":     boot + "stop, has own, start, " + both + "at own",
		"late boot has own":       boot + "stop, wait 1h, has own, start, " + both + "at own, forgotten",
		"boot at a third address": boot + "stop, has other, start, has own other, at own",
		"boot, then a new lease":  boot + "has other, at other, has own other, at own",

		"just in time":             boot + "wait 9m56s, " + both + "at own",
		"too late":                 boot + "wait 10m, forgotten, " + both + "at floating",
		"a restart adds no time":   boot + "wait 6m, stop, start, wait 4m, " + both + "at floating",
		"clock set forward":        boot + "aged 24h, " + both + "at own",
		"clock set back":           boot + "aged -24h, " + both + "at own",
		"clock set back a little":  boot + "stop, aged -1m, start, " + both + "at own",
		"old file":                 "has own, start, stop, left floating, aged 720h, " + both + "start, at own, forgotten",
		"file from the future":     "has own, start, stop, left floating, aged -720h, " + both + "start, at own, forgotten",
		"boot beside an old file":  "has own, start, stop, left other, aged 720h, has floating, start, " + both + "at own",
		"renumbering":              "has floating, start, has own, at own, " + both + "at own, stop, start, at own",
		"renumbering with a gap":   "has floating, start, has, has own, " + both + "at own",
		"boot after a renumbering": "has other, start, has own, stop, has floating, start, " + both + "at own",
		"leases":                   "has own, start, has other, at other, has own, at own, has other, at other",

		"advised restart":        advised + "stop, start, at own, " + both + "at own, stop, start, at own",
		"advised, network stops": advised + "has, stop, has own, start, " + both + "at own",
		"own is back at a start": "has own, start, " + both + "has floating, stop, " + both + "start, at own",
		"boot after a brief loss": "has own, start, " + both + "has floating, " + both +
			"stop, has floating, start, " + both + "at own",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				data, err := datadir.Open(t.TempDir())
				h := &addressHost{t: t, data: data}
				h.must(err)
				defer func() { _ = data.Close() }()
				for step := range strings.SplitSeq(story, ", ") {
					h.play(step)
				}
				h.stop()
			})
		})
	}
}
