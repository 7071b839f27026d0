package cli

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/helpers/reference"
)

func TestReferenceIsFresh(t *testing.T) {
	needs.Also(t, "reference")
	t.Setenv("RAFTLOCK_SOCKET", "")
	t.Setenv("RAFTLOCK_ADMIN_SOCKET", "")
	page := reference.Page{
		Intro:             "The output of `raftlock help COMMAND`.",
		ExamplesCheckedBy: "TestExamplesAreTaken",
	}
	root := newRoot()
	root.Long += "\n\n" + exitsText()
	if err := reference.Fresh("../../../docs/reference-cli.md", page.Markdown(root)); err != nil {
		t.Error(err)
	}
}

// The program must accept all examples in its help.
func TestExamplesAreTaken(t *testing.T) {
	seen := reference.Examples(t, "raftlock", newRoot)
	if seen < 25 {
		t.Errorf("only %d examples", seen)
	}
	for _, args := range [][]string{{"get", "a", "--frob"}, {"get"}, {"frob"}, {"hold", "a"}, {}} {
		if reference.Taken(newRoot(), args) == nil {
			t.Errorf("%q is taken", args)
		}
	}
}
