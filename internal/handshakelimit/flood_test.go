package handshakelimit

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var gates = map[string]func(int, *slog.Logger) *Gate{"peers": NewGate, "tenants": NewLoginGate}

// flood opens connections that send the same bytes and no more. They hang up after life. It ends after length.
func (p *port) flood(perSecond int, said string, life, length time.Duration) {
	const step = 10 * time.Millisecond
	p.running.Go(func() {
		for end := time.Now().Add(length); p.ctx.Err() == nil && time.Now().Before(end); time.Sleep(step) {
			for range perSecond / int(time.Second/step) {
				if conn := p.connect(said); conn != nil {
					time.AfterFunc(life, func() { _ = conn.Close() })
				}
			}
		}
	})
}

// dialLate is one attempt of a dialler whose hello is late.
func (p *port) dialLate(late time.Duration) bool {
	conn := p.connect("")
	if conn == nil {
		return false
	}
	p.dials.Add(1)
	time.Sleep(late)
	_ = conn.SetDeadline(time.Now().Add(diallerTimeout))
	_, _ = conn.Write([]byte("hello")) // prove fails too
	return prove(conn, roundTrip) == nil
}

// lateCrowd fails the test unless all diallers get through in time.
func (p *port) lateCrowd(t *testing.T, crowd int, late, within time.Duration) {
	var through atomic.Int64
	for range crowd {
		p.running.Go(func() {
			for p.ctx.Err() == nil && !p.dialLate(late) {
				time.Sleep(250 * time.Millisecond)
			}
			through.Add(1)
		})
	}
	time.Sleep(within)
	if n := int(through.Load()); n < crowd {
		t.Errorf("%d of %d are through after %v", n, crowd, within)
	}
}

// Once the Gate has noticed a flood, a far peer gets through at its first dial, and hardly waits.
func TestFloodKeepsNobodyOut(t *testing.T) {
	for _, c := range []struct {
		gate                   string
		descriptors, perSecond int
		said                   string
		life                   time.Duration
	}{
		{"peers", 65536, 2000, "", time.Minute},
		{"peers", 1024, 700, "", time.Minute},
		{"peers", 1024, 2000, "hel", time.Minute},
		{"peers", 1024, 2000, "wrong", time.Minute},
		{"peers", 1024, 2000, "", 400 * time.Millisecond},
		{"tenants", 65536, 2000, "", time.Minute},
		{"tenants", 1024, 2000, "", time.Minute},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			var log bytes.Buffer
			var slots int
			gate := func() *Gate {
				g := gates[c.gate](c.descriptors, slog.New(slog.NewTextHandler(&log, nil)))
				slots = cap(g.slots)
				return g
			}
			p := withGate(t, gate, 0, func(t *testing.T, p *port) {
				p.flood(c.perSecond, c.said, c.life, time.Minute)
				stalledAfter := p.gate.stalledAfter
				time.Sleep(stalledAfter * 3 / 2)
				for end := time.Now().Add(2*stalledAfter + time.Second); time.Now().Before(end); {
					began := time.Now()
					if !p.dialLate(time.Millisecond) || time.Since(began) > roundTrip+50*time.Millisecond {
						t.Fatalf("a peer is refused or late, after %v", time.Since(began))
					}
				}
			})
			if p.open.max > slots || slots > c.descriptors/4 {
				t.Errorf("%d of %d descriptors were in use", p.open.max, c.descriptors)
			}
			if strings.Count(log.String(), "level=WARN") != 1 {
				t.Errorf("want one warning, got %q", log.String())
			}
		})
	}
}

// Diallers whose first bytes are late are no flood, and are not taken for one because of other connections.
func TestLateCrowdGetsThrough(t *testing.T) {
	const crowd, late = 1000, 200 * time.Millisecond
	for name, c := range map[string]struct {
		others    func(*port)
		within    time.Duration
		dialsEach float64
	}{
		"alone": {func(*port) {}, 2 * time.Second, 1},
		"beside health checks": {func(p *port) {
			p.flood(100, "", 0, time.Minute)
		}, 2 * time.Second, 1},
		"after a scan that filled no Gate": {func(p *port) {
			p.flood(100, "", 100*time.Millisecond, time.Second)
			time.Sleep(1200 * time.Millisecond)
		}, 2 * time.Second, 1},
		"at the end of a flood": {func(p *port) {
			p.flood(1000, "", time.Minute, time.Second)
			time.Sleep(time.Second)
		}, 4 * time.Second, 5},
		"beside a small flood": {func(p *port) {
			p.flood(100, "", time.Minute, time.Minute)
			time.Sleep(4 * time.Second)
		}, 4 * time.Second, 5},
	} {
		t.Run(name, func(t *testing.T) {
			p := withPort(t, 1024, 0, func(t *testing.T, p *port) {
				c.others(p)
				p.lateCrowd(t, crowd, late, c.within)
			})
			t.Logf("%d dials", p.dials.Load())
			if float64(p.dials.Load()) > c.dialsEach*crowd {
				t.Errorf("want at most %v dials each", c.dialsEach)
			}
		})
	}
}

func TestLoginsArePaced(t *testing.T) {
	withGate(t, func() *Gate { return NewLoginGate(0, nil) }, 0, func(t *testing.T, p *port) {
		var conns []net.Conn
		for range 3 * loginsPerSecond {
			conns = append(conns, p.connect("hello"))
		}
		for _, conn := range conns {
			p.running.Go(func() { _ = prove(conn, 0) })
		}
		time.Sleep(time.Second + time.Microsecond)
		if n := p.answers.Load(); n != 2*loginsPerSecond {
			t.Errorf("%d answers after a second, want the burst and %d more", n, loginsPerSecond)
		}
	})
}
