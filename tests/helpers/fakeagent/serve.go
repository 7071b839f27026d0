package fakeagent

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Socket returns a path for a socket. One in t.TempDir would contain the test's name, and could be too long.
func Socket(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "rl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return filepath.Join(dir, "agent.sock")
}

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
