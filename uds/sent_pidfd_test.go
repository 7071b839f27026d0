package uds

import (
	"context"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// watchAfterSending connects to a server with this kernel, sends descriptors with the first bytes,
// and returns the server's watch of the peer.
func watchAfterSending(t *testing.T, k *Kernel, fds ...int) <-chan struct{} {
	t.Helper()
	watches := make(chan (<-chan struct{}), 1)
	s, _ := start(t, Config{Kernel: k, HTTP: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		p, _ := PeerFrom(r.Context())
		gone, stop := p.Watch()
		context.AfterFunc(t.Context(), stop)
		watches <- gone
	})})
	conn := mustDial(s.Addr())
	defer conn.Close()
	if _, _, err := conn.WriteMsgUnix([]byte("GET / HTTP/1.0\r\n\r\n"), unix.UnixRights(fds...), nil); err != nil {
		t.Fatal(err)
	}
	if answer, _ := io.ReadAll(conn); len(watches) == 0 {
		t.Fatalf("not served: %q", answer)
	}
	return <-watches
}

func blindKernel() *Kernel {
	k := NewKernel()
	k.peerPidfd, k.pidfdOpen = nil, nil
	return k
}

// otherProcess returns a living process and its pidfd.
func otherProcess(t *testing.T) (*child, int) {
	t.Helper()
	c := startChild(t, "connect", newDoor(t, NewKernel()).path)
	c.says("connected")
	pidfd, err := unix.PidfdOpen(c.Process.Pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(pidfd) })
	return c, pidfd
}

func TestSentPidfdIsWatched(t *testing.T) {
	c, pidfd := otherProcess(t)
	gone := watchAfterSending(t, blindKernel(), pidfd)
	if gone == nil || isClosed(gone) {
		t.Fatal("no watch of a living process")
	}
	c.kill()
	mustEnd(t, gone, "the exit")
}

func TestOtherDescriptorsAreClosed(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if watchAfterSending(t, blindKernel(), int(w.Fd()), int(w.Fd()), int(w.Fd())) != nil {
		t.Fatal("a pipe is watched as a process")
	}
	_ = w.Close()
	_ = r.SetReadDeadline(time.Now().Add(patience))
	if _, err := io.ReadAll(r); err != nil {
		t.Errorf("the server keeps the pipe open: %v", err)
	}
}
