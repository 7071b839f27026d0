package portable

import (
	"os"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestMain(m *testing.M) {
	needs.OnlyPackage(m, "platforms")
	os.Exit(devagent.Main(m, root, &bin))
}
