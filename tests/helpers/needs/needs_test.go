package needs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWhatIsLeftOutIsRecorded(t *testing.T) {
	dir := t.TempDir()
	record := filepath.Join(dir, "left-out")
	t.Setenv("RAFTLOCK_LEFT_OUT", record)
	t.Setenv("PATH", dir)
	if err := os.WriteFile(filepath.Join(dir, "curl"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	var ran []string
	for _, program := range []string{"curl", "ip", "git"} {
		t.Run(program, func(t *testing.T) {
			Programs(t, "curl", program)
			ran = append(ran, program)
		})
	}
	if len(ran) != 1 || ran[0] != "curl" {
		t.Errorf("with only curl on the PATH, the tests of %v ran", ran)
	}
	if got, err := os.ReadFile(record); string(got) != "iproute2\ngit\n" {
		t.Errorf("recorded %q, %v", got, err)
	}
}
