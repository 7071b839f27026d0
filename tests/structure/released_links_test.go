package structure

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// releasedLinks are the places in the manual that a release names in an alert, an error, a help text,
// a unit, the chart, a manifest, an example or the documentation of a public API. Those are still in use
// somewhere, so no entry may ever go. Comments for maintainers do not count, and neither do the relative links
// of a README, which lead into its own release.
var releasedLinks = map[string]string{
	"README.md":   "",
	"adapters.md": "",
	"alerts.md": `raftlockacquiresfail raftlockagenthasproblem raftlockallhostsdrain raftlockcertificateexpires
		raftlockdisknearlyfull raftlockhostgetsnolocks raftlocklockslost raftlockmanyelections raftlocknoleader
		raftlocknometrics raftlockslowcommits raftlocktwoclusters raftlockvotermissing raftlockvoterslow
		raftlocktenantnearquota raftlocktenantsproblem raftlockvoternotcounted raftlockmachineiscritical raftlockoverloaded`,
	"asyncio.md":            "",
	"audit.md":              "",
	"backup.md":             "",
	"controller-runtime.md": "",
	"cron.md":               "",
	"dead-node.md":          "",
	"design.md":             "",
	"errors.md":             "",
	"fencing.md":            "",
	"grpc.md":               "",
	"guarantees.md":         "fencing-first",
	"hosts.md":              "stop-a-host autoscaling-groups remove-a-dead-host set-the-number-of-voters upgrading",
	"install.md":            "",
	"json.md":               "events",
	"kinds.md":              "minimum-time permits shared-locks who-holds-a-lock-and-who-waits",
	"kubernetes.md":         "choose-a-layout move-a-namespace-to-a-tenant scaling without-helm tenants",
	"kubernetes-operate.md": "change-the-number-of-voters",
	"kubernetes-sidecar.md": "",
	"kubernetes-tenants.md": "",
	"leader.md":             "",
	"limits.md":             "",
	"metrics.md":            "dashboard-and-alerts jobs-that-hang-or-do-not-run",
	"monitoring.md":         "jobs-that-hang-or-do-not-run",
	"network.md":            "detours",
	"openapi.yaml":          "",
	"operate.md": `a-first-start disks-and-data locks-and-requests no-leader-no-quorum-a-voter-missing when-something-fails
		data-that-cannot-be-used a-majority-elects-no-leader permission-denied-on-the-socket a-voter-is-missing
		an-outdated-copy-of-the-only-voter keys-and-certificates the-data-directory-was-deleted-or-moved-away`,
	"placement.md":       "spread-the-voters-over-machines",
	"plain-locks.md":     "",
	"protect.md":         "",
	"protocol.md":        "",
	"reactive.md":        "",
	"recover.md":         "data-that-cannot-be-used if-the-recovery-was-a-mistake when-the-majority-is-lost every-disk-is-lost no-agent-survives if-the-old-cluster-returns",
	"reference-cli.md":   "",
	"regions.md":         "where-to-put-the-voters",
	"schedulers.md":      "choose-the-minimum-time",
	"security.md":        "certificates-of-your-own",
	"shell-reference.md": "metadata",
	"shell.md":           "",
	"testing.md":         "",
	"tracing.md":         "",
	"ttl.md":             "",
	"upgrade.md":         "",
	"work.md":            "",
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

// linkToHeading matches a link to a heading of the manual, in a file that is not Markdown.
var linkToHeading = regexp.MustCompile(`([a-z-]+\.md)#([a-z0-9-]+)`)

func TestLinksOfThisVersionAreListed(t *testing.T) {
	for _, file := range mustFiles(t) {
		if path.Ext(file) == ".md" || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "tests/") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range linkToHeading.FindAllStringSubmatch(string(text), -1) {
			if !slices.Contains(strings.Fields(releasedLinks[m[1]]), m[2]) {
				t.Errorf("%s links to %s: add it to releasedLinks, because the heading must stay once this version is released", file, m[0])
			}
		}
	}
}
