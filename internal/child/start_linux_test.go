package child

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"go.uber.org/goleak"
)

const parentVariable = "CHILD_TEST_PARENT"

func TestMain(m *testing.M) {
	if os.Getenv(parentVariable) == "" {
		goleak.VerifyTestMain(m)
	}
	// Be the parent: start a child that copies the input, and say so. The thread that asks for the
	// child ends at once, which the child must survive.
	cat := exec.Command("cat")
	cat.Stdin, cat.Stdout = os.Stdin, os.Stdout
	runtime.LockOSThread() // keeps the goroutine below off the main thread, which never ends
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		started <- Start(cat)
	}()
	fmt.Println("started", <-started)
	_ = cat.Wait()
}

func TestChildDiesWithItsParent(t *testing.T) {
	theirInput, input, err := os.Pipe()
	must(t, err)
	defer input.Close()
	output, theirOutput, err := os.Pipe()
	must(t, err)
	defer output.Close()
	must(t, output.SetReadDeadline(time.Now().Add(time.Minute)))
	parent := exec.Command(os.Args[0])
	parent.Env, parent.Stdin, parent.Stdout = append(os.Environ(), parentVariable+"=1"), theirInput, theirOutput
	must(t, errors.Join(Start(parent), theirInput.Close(), theirOutput.Close()))
	defer func() { _, _ = parent.Process.Kill(), parent.Wait() }()

	lines := bufio.NewReader(output)
	for _, want := range []string{"started <nil>\n", "alive\n"} {
		if got, err := lines.ReadString('\n'); got != want {
			t.Fatalf("read %q, %v; want %q", got, err, want)
		}
		_, err = input.WriteString("alive\n")
		must(t, err)
	}
	must(t, parent.Process.Kill())
	if _, err := io.ReadAll(lines); err != nil { // the output ends when the child is gone too
		t.Errorf("the child outlives its parent: %v", err)
	}
}

func TestStartReportsAMissingProgram(t *testing.T) {
	if err := Start(exec.Command("/no/such/program")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
