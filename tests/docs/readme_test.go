package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var jobsToken = regexp.MustCompile(`(?m)^\w+ has token \d+\n`)

// GitHub's button copies all of a block, and the reader pastes it at once.
func TestFirstScreen(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	example := strings.ReplaceAll(runBy(t, "README.md", t.Name())[0].text, "./bin/", bin+"/")
	for _, shell := range []string{"bash", "sh"} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			sh := newTerminal(t)
			sh.types("export HOME=" + devagent.Start(t, bin).Home)
			pasted := time.Now()
			got := sh.types(shell + " <<'PASTED'\n" + example + "PASTED")
			var first, second uint64
			lines := strings.Join(jobsToken.FindAllString(got, -1), "")
			if _, err := fmt.Sscanf(lines, "first has token %d\nsecond has token %d\n", &first, &second); err != nil || second <= first {
				t.Errorf("want the first job's token, and then a higher one for the second. The example prints\n%s", got)
			}
			const halfALease = 15 * time.Second // of raftlock run
			if took := time.Since(pasted); took > halfALease {
				t.Errorf("the second job had the lock after %v", took)
			}
		})
	}
}
