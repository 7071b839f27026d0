package docs

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The first server keeps its connections, as a leader does. It must still get every third one.
func TestHAProxyPicksTheBusyServerToo(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "haproxy")
	t.Parallel()
	balancer := devagent.OwnAddress() + devagent.TenantsPort
	config := strings.Replace(runBy(t, tenantsPage, t.Name())[0].text, "10.0.0.9:7953", balancer, 1)
	for n := byte(1); n <= 3; n++ {
		config = strings.Replace(config, fmt.Sprintf("10.0.0.%d:7953", n), serveNumber(t, n), 1)
	}
	if strings.Contains(config, "10.0.0.") {
		t.Fatalf("the page has an address that this test does not replace:\n%s", config)
	}
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	haproxy, err := devagent.Spawn(exec.Command("haproxy", "-db", "-n", "100", "-f", path))
	if err != nil {
		t.Fatal(err)
	}
	defer haproxy.Kill()

	deadline, atFirst := time.Now().Add(bound), 0
	for range 30 {
		conn, err := net.Dial("tcp", balancer)
		for err != nil && time.Now().Before(deadline) {
			<-time.After(50 * time.Millisecond)
			conn, err = net.Dial("tcp", balancer)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		var server [1]byte
		if _, err := conn.Read(server[:]); err != nil {
			t.Fatal(err)
		}
		if server[0] == 1 {
			atFirst++
		} else {
			_ = conn.Close()
		}
	}
	if atFirst != 10 {
		t.Errorf("the busy server got %d of 30 connections, want 10", atFirst)
	}
}

// serveNumber returns the address of a server that sends n, and waits until the client hangs up.
func serveNumber(t *testing.T, n byte) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				_, _ = conn.Write([]byte{n})
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}()
	return l.Addr().String()
}
