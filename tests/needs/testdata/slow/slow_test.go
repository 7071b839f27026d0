package slow

import (
	"testing"

	"github.com/raftlock/raftlock/tests/needs"
)

func TestMain(m *testing.M) {
	needs.SlowPackage(m, TestQuick)
	m.Run()
}

func TestQuick(*testing.T)      {}
func TestSlow(*testing.T)       {}
func BenchmarkSpeed(*testing.B) {}
