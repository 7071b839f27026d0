package gossip

import (
	"io"
	"log"
	"testing"
)

func TestALoopbackAddressIsNotBlamedOnTheFirewall(t *testing.T) {
	for _, c := range []struct{ bind, advertise, peer, detail string }{
		{"127.0.1.1", "", "10.0.0.2:7946", "the loopback address 127.0.1.1"},
		{"10.0.0.1", "127.0.0.1", "10.0.0.2:7946", "the loopback address 127.0.0.1"},
		{"127.0.1.1", "", "127.0.1.2:7946", "allow UDP port"},
		{"10.0.0.1", "", "10.0.0.2:7946", "allow UDP port"},
	} {
		var out journal
		p := &Pool{log: out.logger(), cfg: Config{Bind: c.bind, Advertise: c.advertise}}
		p.view.Store(&view{members: []Member{{Name: "h2", GossipAddress: c.peer}}})
		library := log.New(udpFilter{p, io.Discard}, "", 0)
		for range udpFailuresMin {
			library.Print("[WARN] memberlist: Was able to connect to h2#1f over TCP but UDP probes failed")
		}
		if out.count("level=WARN", "gossip cannot use UDP", c.detail) != 1 || out.count() != 1 {
			t.Errorf("with %+v, the log has\n%s", c, out.text.String())
		}
	}
}
