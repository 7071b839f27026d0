package docs

import (
	"os/exec"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func TestThreeRules(t *testing.T) {
	t.Parallel()
	python, env := devagent.Python(t, root)
	cmd := exec.Command(python, "testdata/two_callers.py")
	for _, example := range runBy(t, "docs/protect.md", t.Name()) {
		cmd.Args = append(cmd.Args, example.text)
	}
	cmd.Env = append(devagent.Start(t, bin).Env(), env...)
	const want = "1\n2\n1\n2\n1\n2\n" // each wrong example loses an update, and the right one after it loses none
	if sums, err := ends(cmd); err != nil || string(sums) != want {
		t.Errorf("got the sums %q and the error %v, want %q", sums, err, want)
	}
}
