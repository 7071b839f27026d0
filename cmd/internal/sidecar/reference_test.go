package sidecar

import (
	"slices"
	"testing"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/helpers/reference"
)

func TestReferenceIsFresh(t *testing.T) {
	needs.Also(t, "reference")
	page := reference.Page{
		Intro:             "The agent's commands and settings.",
		Defaults:          map[string]string{"name": "the host's name"},
		Variable:          variableIfRead,
		ExamplesCheckedBy: "TestExamplesAreTaken",
	}
	cmd := bare()
	if err := reference.Fresh("../../../docs/reference-sidecar.md", page.Markdown(cmd)); err != nil {
		t.Error(err)
	}
}

func variableIfRead(flag string) string {
	if slices.Contains(notInEnvironment, flag) {
		return ""
	}
	return variable(flag)
}

// bare returns the command of a host without any settings.
func bare() *cobra.Command {
	return newCommandWith(nil, "")
}

// The program must accept all examples in its help.
func TestExamplesAreTaken(t *testing.T) {
	seen := reference.Examples(t, "raftlock-sidecar", bare)
	if seen < 5 || reference.Taken(bare(), []string{"--frob"}) == nil {
		t.Errorf("%d examples", seen)
	}
}
