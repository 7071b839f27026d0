package cli

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

type founder struct {
	raftlockv1.UnimplementedFoundingServer
}

func (founder) Init(_ *raftlockv1.InitRequest, out raftlockv1.Founding_InitServer) error {
	return out.Send(&raftlockv1.InitResponse{ClusterId: "c0ffee"})
}

func TestInitWaitsForAnAgentThatStarts(t *testing.T) {
	for _, killedBefore := range []bool{false, true} {
		t.Chdir(t.TempDir())
		if killedBefore {
			old, err := net.ListenUnix("unix", &net.UnixAddr{Name: "admin"})
			if err != nil {
				t.Fatal(err)
			}
			old.SetUnlinkOnClose(false)
			_ = old.Close()
		}
		if code, out, errs := typed("admin", "init", "--yes", "--admin-socket", "admin", "--timeout", "100ms"); code != exitcode.NoAgent || out != "" {
			t.Errorf("without an agent: %d, %q, %q", code, out, errs)
		}
		server := grpc.NewServer()
		defer server.Stop()
		raftlockv1.RegisterFoundingServer(server, founder{})
		time.AfterFunc(3*dialInterval, func() {
			_ = os.Remove("admin")
			if listener, err := net.Listen("unix", "admin"); err == nil {
				_ = server.Serve(listener)
			}
		})
		if code, out, errs := typed("admin", "init", "--yes", "--admin-socket", "admin"); code != 0 || !strings.Contains(out, "founded cluster c0ffee") {
			t.Errorf("with a late agent: %d, %q, %q", code, out, errs)
		}
	}
}
