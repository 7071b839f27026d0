package sqlguard

import (
	"testing"

	"github.com/raftlock/raftlock/tests/needs"
)

func TestMain(m *testing.M) {
	needs.SlowPackage(m, TestStaleErrorCopiesTheName)
	m.Run()
}
