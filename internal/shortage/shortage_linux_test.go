package shortage

import (
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func dialError(ip net.IP) error {
	return &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: ip, Port: 7946}, Err: os.NewSyscallError("connect", syscall.EADDRNOTAVAIL)}
}

func TestHostWithoutIPv6HasNoShortage(t *testing.T) {
	if !needs.Root(t, "a host without IPv6") {
		needs.LeaveOut(t, "root")
	}
	runtime.LockOSThread() // the thread ends with the test, and so does its namespace
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	_, err := net.DialTCP("tcp6", nil, &net.TCPAddr{IP: net.IPv6loopback, Port: 7946}) // no interface is up
	if err == nil || Is(err) {
		t.Errorf("got %v, want an error that is no shortage", err)
	}
}

func TestLackOfPortsIsAShortage(t *testing.T) {
	ips := []net.IP{net.IPv4(127, 0, 0, 1)}
	if l, err := net.Listen("tcp6", "[::1]:0"); err == nil {
		_ = l.Close()
		ips = append(ips, net.IPv6loopback)
	}
	for _, ip := range ips {
		if err := dialError(ip); !Is(err) {
			t.Errorf("%v does not count as a shortage", err)
		}
	}
}
