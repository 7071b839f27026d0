package docs

import (
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// stoppableMigration runs for as long as $SHARED/$JOB.slow exists, even after SIGTERM, and then succeeds.
const stoppableMigration = `#!/bin/sh
say() { echo "$JOB $1" >>"$SHARED/events"; }
trap 'say "is signalled"' TERM
say migrates
while [ -e "$SHARED/$JOB.slow" ]; do sleep 0.05; done
say ends
`

// containerCommand returns the first command in the manifest that the named test runs.
func containerCommand(t *testing.T, page, test string) []string {
	t.Helper()
	line := regexp.MustCompile(`command: .*`).FindString(runBy(t, page, test)[0].text)
	var container struct{ Command []string }
	if err := yaml.Unmarshal([]byte(line), &container); err != nil || container.Command == nil {
		t.Fatalf("no command in %q: %v", line, err)
	}
	return container.Command
}

// A container's command is PID 1: it gets only the signals that it handles, and its exit kills all other processes.
func TestStoppedContainerOfAMigration(t *testing.T) {
	if !needs.Root(t, "the recipes as PID 1") {
		return
	}
	script := runBy(t, "docs/migration.md", "TestMigration")[0].text
	for name, c := range map[string]struct {
		command []string
		serves  bool
	}{
		"the script":         {[]string{"sh", "-c", script}, true},
		"the script in bash": {[]string{"bash", "--posix", "-c", script}, true},
		"with the sidecar":   {containerCommand(t, "docs/migration.md", "TestMigrationWithTheSidecar"), true},
		"an init container":  {containerCommand(t, "deploy/README.md", "TestMigrationWithNodeAgents"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRivals(t, "shop-schema")
			r.write("migrate", stoppableMigration)
			r.write("server", "#!/bin/sh\necho \"$JOB serves\" >>\"$SHARED/events\"\n")
			r.write("a.slow", "")
			r.env = append(r.env, "PATH="+r.dir+":"+r.sh("echo $PATH"))
			start := func(name string) rival {
				return r.start(name, exec.Command("unshare", append([]string{"--pid", "--kill-child", "--mount-proc"}, c.command...)...))
			}
			stop := func(container rival) { r.must(readTree(container.PID()).children[0].process.Signal(syscall.SIGTERM)) }

			migrating := start("a")
			r.awaitEvent("a migrates")
			waiting := start("b")
			r.awaitWaiters(1)
			stop(waiting)
			r.wantStatus(143, waiting)
			r.awaitWaiters(0)

			next := start("c")
			r.awaitWaiters(1)
			stop(migrating)
			r.awaitEvent("a is signalled")
			time.Sleep(500 * time.Millisecond) // the migration cleans up
			r.remove("a.slow")
			r.exitStatus(migrating)
			r.wantStatus(0, next)
			want := []string{"a migrates", "a is signalled", "a ends", "c migrates", "c ends"}
			if c.serves {
				want = append(want, "c serves")
			}
			r.wantEvents(want...)
		})
	}
}
