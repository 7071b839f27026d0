package cli

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
)

// timeout(1) signals its child and then its whole group, so a second signal can arrive while a command
// stops catching them.
func TestSignalsWhileAnInterruptedCommandEnds(t *testing.T) {
	t.Parallel()
	if os.Getenv("RAFTLOCK_TEST_HELPER") != "signals" { // other tests must not get the signals
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "RAFTLOCK_TEST_HELPER=signals")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM) // or the second signal would end the test
	for range 2000 {
		ctx, done := interruptible(t.Context())
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			for range 10 {
				if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
					t.Error(err)
				}
			}
		}()
		<-ctx.Done()
		done()
		<-sent
	}
}
