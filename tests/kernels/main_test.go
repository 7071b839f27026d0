//go:build linux

package kernels

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const root = "../.."

// ttl outlasts the test. So if a lock becomes free, its TTL was not the reason.
const ttl = time.Hour

// bin is the directory with the programs.
var bin string

// TestMain also is the launcher and the Go client of the tests.
func TestMain(m *testing.M) {
	var err error
	switch args := append(os.Args[1:], ""); args[0] {
	case "launch":
		err = launch(parseKernel(args[1]), args[2], os.Args[4:])
	case "holder":
		err = holder(context.Background())
	default:
		needs.OnlyPackage(m, "agents")
		os.Exit(devagent.Main(m, root, &bin))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// holder takes the lock "go" and prints its pass. For each line of input, it uses the session again,
// and then prints whether it still holds the lock. The line "shorten" also shortens the TTL.
func holder(ctx context.Context) error {
	session, err := raftlock.NewSession(ctx, raftlock.WithTTL(ttl))
	if err != nil {
		return err
	}
	lock, err := session.Lock(ctx, "go")
	if err != nil {
		return err
	}
	fmt.Println(session.Pass().Encode())
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "shorten" {
			err = session.SetTTL(ctx, time.Second)
		} else {
			_, err = session.Lock(ctx, "go/"+lines.Text())
		}
		fmt.Println(err == nil && lock.Valid())
	}
	return nil
}
