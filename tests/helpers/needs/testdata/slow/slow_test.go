package slow

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var when string

func TestMain(m *testing.M) {
	needs.SlowPackage(m, TestQuick)
	when = "after the setup"
	m.Run()
}

func TestQuick(*testing.T) {}
func TestSlow(*testing.T)  {}

func BenchmarkSpeed(b *testing.B) {
	needs.Long(b)
	b.Log(when)
}
