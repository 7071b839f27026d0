package structure

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// releasedLinks are the places in the manual that a release names in an alert, an error, a help text
// or a unit. Those still run somewhere, so no entry may ever go.
var releasedLinks = map[string]string{
	"README.md": "",
	"alerts.md": `raftlockacquiresfail raftlockagenthasproblem raftlockallhostsdrain raftlockcertificateexpires
		raftlockdisknearlyfull raftlockhostgetsnolocks raftlocklockslost raftlockmanyelections raftlocknoleader
		raftlocknometrics raftlockslowcommits raftlocktwoclusters raftlockvotermissing raftlockvoterslow
		raftlocktenantnearquota raftlocktenantsproblem raftlockvoternotcounted raftlockmachineiscritical`,
	"dead-node.md":  "",
	"errors.md":     "",
	"guarantees.md": "fencing-first",
	"hosts.md":      "stop-a-host autoscaling-groups remove-a-dead-host set-the-number-of-voters",
	"install.md":    "",
	"json.md":       "events",
	"kinds.md":      "minimum-time permits shared-locks who-holds-a-lock-and-who-waits",
	"kubernetes.md": "choose-a-layout move-a-namespace-to-a-tenant scaling without-helm",
	"metrics.md":    "dashboard-and-alerts jobs-that-hang-or-do-not-run",
	"operate.md": `a-first-start disks-and-data locks-and-requests no-leader-no-quorum-a-voter-missing when-something-fails
		data-that-cannot-be-used a-majority-elects-no-leader`,
	"placement.md": "spread-the-voters-over-machines",
	"recover.md":   "data-that-cannot-be-used if-the-recovery-was-a-mistake when-the-majority-is-lost",
	"security.md":  "certificates-of-your-own",
	"shell.md":     "",
}

func TestReleasedLinksStillWork(t *testing.T) {
	for name, wanted := range releasedLinks {
		page := filepath.Join(root, "docs", name)
		if _, err := os.Stat(page); err != nil {
			t.Errorf("a release links to docs/%s, which is not there", name)
			continue
		}
		for anchor := range strings.FieldsSeq(wanted) {
			if !slices.Contains(anchors(t, page), anchor) {
				t.Errorf("a release links to docs/%s#%s, which has no such heading", name, anchor)
			}
		}
	}
}
