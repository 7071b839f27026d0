package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// simulator is a script that replaces the real program. It has fifteen faults, and fails
// if both the third and the ninth happen.
const simulator = `#!/bin/sh
for n in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
	case ",$RAFTLOCK_OMIT," in *,$n,*) ;; *) echo "   1.5s note fault $n: crash" ;; esac
done >"$RAFTLOCK_EVENTS"
if grep -q 'fault 3:' "$RAFTLOCK_EVENTS" && grep -q 'fault 9:' "$RAFTLOCK_EVENTS"; then
	echo 'two leaders'
	exit 1
fi
`

func TestMinimise(t *testing.T) {
	p := program{dir: t.TempDir()}
	p.path = filepath.Join(p.dir, "simulator")
	if err := os.WriteFile(p.path, []byte(simulator), 0o755); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if ok, err := again(t.Context(), &out, p, 7, true); ok || err != nil {
		t.Fatal(ok, err)
	}
	for _, want := range []string{
		"\t          1.5s  fault 3: crash\n\t          1.5s  fault 9: crash\nseed 7 failed: two leaders\n",
		"make replay SEED=7 OMIT=1,2,4,5,6,7,8,10,11,12,13,14,15\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}
