package fakeagent

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Listen starts an agent for real processes, with the services for applications and administrators. It trusts
// its clients, and ends a session when the last of its processes exits.
func Listen(socket string) (*Agent, error) {
	lis, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	a, server := New(Clock, nil), grpc.NewServer(grpc.Creds(peers{}))
	var goroutines sync.WaitGroup
	var watched []*os.File // pidfds
	a.watch = func(s *Session, pid int) {
		fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
		if err != nil {
			return // gone already
		}
		process := os.NewFile(uintptr(fd), "process")
		s.living, watched = append(s.living, pid), append(watched, process)
		goroutines.Go(func() {
			if exits(process) {
				a.With(func() { s.exited(pid) })
			}
		})
	}
	a.stop = func() {
		server.Stop()
		a.With(func() {
			for _, process := range watched {
				_ = process.Close()
			}
		})
		goroutines.Wait()
	}
	api.RegisterRaftLockServer(server, a)
	api.RegisterAdminServer(server, a)
	goroutines.Go(func() { _ = server.Serve(lis) })
	return a, nil
}

// Close stops an agent of Listen at once, and waits for its goroutines.
func (a *Agent) Close() { a.stop() }

// exits waits until a pidfd is readable, because its process has exited. It returns false if the file is closed first.
func exits(process *os.File) bool {
	raw, err := process.SyscallConn()
	return err == nil && raw.Read(func(fd uintptr) bool {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0
	}) == nil
}

func (s *Session) exited(pid int) {
	s.living = slices.DeleteFunc(s.living, func(p int) bool { return p == pid })
	if len(s.living) == 0 {
		s.endAndTell(api.Reason_REASON_SESSION_ENDED)
	}
}

// Clock reads CLOCK_BOOTTIME.
func Clock() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts)
	return time.Duration(ts.Nano())
}

// caller is the process at the other end of a connection.
type caller struct {
	credentials.CommonAuthInfo
	pid int
}

func (caller) AuthType() string { return "pid" }
func (c caller) PID() int       { return c.pid }

// peers gets the process ids of the callers from the kernel.
type peers struct {
	credentials.TransportCredentials
}

func (peers) Info() credentials.ProtocolInfo          { return insecure.NewCredentials().Info() }
func (peers) Clone() credentials.TransportCredentials { return peers{} }
func (peers) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return nil, nil, err
	}
	var cred *unix.Ucred
	outer := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(outer, err); err != nil {
		return nil, nil, err
	}
	return c, caller{credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}, int(cred.Pid)}, nil
}
