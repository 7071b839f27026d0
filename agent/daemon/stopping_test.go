package daemon

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"regexp"
	"testing"

	"github.com/raftlock/raftlock/gossip"
)

func TestStoppingHasTheError(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	var log bytes.Buffer // the handler has a mutex
	o := alone(t)
	o.GossipPort, o.Log = other.Addr().(*net.TCPAddr).Port, slog.New(slog.NewTextHandler(&log, nil))
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Run(t.Context()); !errors.Is(err, gossip.ErrListen) {
		t.Errorf("Run: %v", err)
	}
	if !regexp.MustCompile(`level=ERROR msg=stopping error=.*address already in use: free the port`).Match(log.Bytes()) {
		t.Errorf("the log has\n%s", &log)
	}
}
