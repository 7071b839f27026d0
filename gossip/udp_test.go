package gossip

import (
	"log"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

func TestBlockedUDPIsLoggedOnce(t *testing.T) {
	for line, want := range map[string]string{
		"[WARN] memberlist: Was able to connect to h#2#1f over TCP but UDP probes failed, network may be misconfigured":                     "gossip reaches h#2 over TCP, but no UDP answers arrive at this agent's advertised address 10.0.0.1:7946; check that the other hosts can reach this one there (--advertise, --bind), and allow UDP port 7946 between all hosts; if both are right, look for an overloaded host",
		"[ERR] memberlist: Failed to send gossip to 10.0.0.2:7946: write udp 10.0.0.1:7946->10.0.0.2:7946: sendto: operation not permitted": "does not let gossip send UDP; allow UDP port 7946",
	} {
		synctest.Test(t, func(t *testing.T) {
			var out journal
			p := &Pool{log: out.logger(), self: sighting{gossip: netip.MustParseAddrPort("10.0.0.1:7946")}}
			library := log.New(udpFilter{p, newSerfLogger(p.log).Writer()}, "", 0)
			fail := func(times int, pause time.Duration) {
				for range times {
					time.Sleep(pause)
					library.Print(line)
				}
			}
			fail(10, udpQuiet)
			if got := finding.Sentence(p.UDPProblem()); got != "" {
				t.Errorf("after single lost packets: %q", got)
			}
			fail(100, time.Second)
			if got := finding.Sentence(p.UDPProblem()); !strings.Contains(got, want) {
				t.Errorf("the problem is %q, want %q", got, want)
			}
			if out.count("level=WARN", "gossip cannot use UDP", want) != 1 || out.count("level=DEBUG") != out.count()-1 {
				t.Errorf("the log has\n%s", out.text.String())
			}
			time.Sleep(udpQuiet)
			if got := finding.Sentence(p.UDPProblem()); got != "" {
				t.Errorf("when UDP works again: %q", got)
			}
		})
	}
}

func TestAWrongKeyIsNotBlamedOnTheFirewall(t *testing.T) {
	for theirs, want := range map[keyIDs]string{"bbbb": "no key in common", "bbbbaaaa": "allow UDP port"} {
		synctest.Test(t, func(t *testing.T) {
			p := &Pool{self: sighting{metadata: metadata{keys: "aaaa"}}}
			p.view.Store(&view{members: []Member{{Name: "h2", keys: theirs}}})
			for range udpFailuresMin {
				p.udp.failed("h2")
			}
			if got := finding.Sentence(p.UDPProblem()); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
