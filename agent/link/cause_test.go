package link

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func TestCauseOfAFailedQuestionIsTheSystemsError(t *testing.T) {
	for _, errno := range []error{syscall.ECONNREFUSED, syscall.EHOSTUNREACH} {
		c := NewClient(func(context.Context, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errno}
		})
		_, err := c.Ask(t.Context(), "a:1", &linkpb.Question{})
		if got := Cause(err); got != errno.Error() {
			t.Errorf("the cause of %q is %q, want %q", err, got, errno)
		}
		c.Close()
	}
}
