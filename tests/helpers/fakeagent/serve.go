package fakeagent

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// SocketDir returns a temporary directory for sockets. t.TempDir contains the test's name, and can be too long.
func SocketDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "rl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// Socket returns a path in a new SocketDir.
func Socket(t testing.TB) string { return filepath.Join(SocketDir(t), "agent.sock") }

// Serve serves an Agent, or a test's own answers, until the test ends or stop is called.
func Serve(t testing.TB, socket string, agent api.RaftLockServer) (stop func()) {
	t.Helper()
	lis, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	api.RegisterRaftLockServer(server, agent)
	go func() { _ = server.Serve(lis) }()
	t.Cleanup(server.Stop)
	return server.Stop
}
