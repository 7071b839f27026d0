package raftlock

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestMain(m *testing.M) {
	needs.AlsoPackage(m, "race")
	m.Run()
}
