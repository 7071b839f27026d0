package portable

import (
	"os"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
)

func TestMain(m *testing.M) { os.Exit(devagent.Main(m, root, &bin)) }
