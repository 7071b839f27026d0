package main

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestMain(m *testing.M) {
	needs.OnlyPackage(m, "simulation")
	m.Run()
}
