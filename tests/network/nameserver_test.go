//go:build linux

package network

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
)

// A nameServer gives the same IPv4 addresses for every name. It is silent until answer is called.
type nameServer struct {
	address string
	reply   atomic.Pointer[reply] // nil: silent
}

type reply struct {
	delay     time.Duration
	addresses []string
}

// nameServer adds a name server at 10.77.0.N.
func (l *lab) nameServer(n int) *nameServer {
	s := &nameServer{address: address(n)}
	conn, err := l.host(n).listenUDP(s.address + ":53")
	must(l.t, err)
	var work sync.WaitGroup
	l.t.Cleanup(func() {
		_ = conn.Close()
		work.Wait()
	})
	work.Go(func() {
		for packet := make([]byte, 1500); ; {
			size, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			var query dnsmessage.Message
			if r := s.reply.Load(); r != nil && query.Unpack(packet[:size]) == nil {
				work.Go(func() {
					select {
					case <-time.After(r.delay):
						_, _ = conn.WriteTo(r.to(query), from)
					case <-l.t.Context().Done():
					}
				})
			}
		}
	})
	return s
}

// answer makes the server answer each query after a delay. Without addresses, it says that no name exists.
func (s *nameServer) answer(delay time.Duration, addresses ...string) {
	s.reply.Store(&reply{delay, addresses})
}

func (s *nameServer) silence() { s.reply.Store(nil) }

func (r *reply) to(query dnsmessage.Message) []byte {
	m := dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
	if len(r.addresses) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	if q := query.Questions[0]; q.Type == dnsmessage.TypeA {
		for _, ip := range r.addresses {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(ip).As4()},
			})
		}
	}
	packet, _ := m.Pack() // its only name was unpacked from a packet
	return packet
}

// resolveWith makes this host ask these name servers, in this order, with the resolver's default timeouts.
func (h *host) resolveWith(servers ...*nameServer) {
	resolv := "search .\n"
	for _, s := range servers {
		resolv += "nameserver " + s.address + "\n"
	}
	for name, text := range map[string]string{"resolv.conf": resolv, "nsswitch.conf": "hosts: files dns\n"} {
		path := filepath.Join(h.lab.agents.Dir, h.name+"-"+name)
		must(h.lab.t, os.WriteFile(path, []byte(text), 0o600))
		h.sh("mount --no-mtab --bind '%s' /etc/%s", path, name)
	}
}

// listenUDP opens a socket in the host's network namespace.
func (h *host) listenUDP(address string) (conn net.PacketConn, err error) {
	namespace, err := os.Open("/proc/" + h.pid + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	var thread sync.WaitGroup
	thread.Go(func() {
		runtime.LockOSThread() // never unlocked, so no other goroutine runs in that namespace
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = net.ListenPacket("udp", address)
		}
	})
	thread.Wait()
	return conn, err
}
