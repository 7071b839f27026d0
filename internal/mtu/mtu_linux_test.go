package mtu

import (
	"net"
	"syscall"
	"testing"
)

// The other end need not limit its segments.
func TestOneEndLimitsBothDirections(t *testing.T) {
	for _, limited := range []string{"listener", "dialer"} {
		t.Run(limited, func(t *testing.T) {
			listen := func() (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }
			dial := func(at string) (net.Conn, error) { return Dial(t.Context(), net.Dialer{}, at) }
			if limited == "listener" {
				listen = func() (net.Listener, error) { return Listen(net.ListenConfig{}, "127.0.0.1:0") }
				dial = func(at string) (net.Conn, error) { return net.Dial("tcp", at) }
			}
			l, err := listen()
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			for _, open := range []func() (net.Conn, error){func() (net.Conn, error) { return dial(l.Addr().String()) }, l.Accept} {
				conn, err := open()
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				raw, _ := conn.(*net.TCPConn).SyscallConn()
				size := 0
				_ = raw.Control(func(fd uintptr) { size, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG) })
				if err != nil || size < 1200 || size > 1220 {
					t.Errorf("segments have %d bytes: %v", size, err)
				}
			}
		})
	}
}
