package docs

import (
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// migrateTool works like Django's and Alembic's: it takes no lock, and applies and records a migration in one
// transaction. That stays open while $SHARED/$JOB.slow exists, and fails if $SHARED/broken exists.
const migrateTool = `#!/bin/bash
set -eo pipefail
applied=$(psql -Atc 'SELECT count(*) FROM migrations')
((applied == 0)) || exit 0
{
	echo 'BEGIN; ALTER TABLE orders ADD COLUMN note TEXT; INSERT INTO migrations VALUES (1);'
	echo '\! echo "$JOB migrates" >>"$SHARED/events"'
	while [[ -e $SHARED/$JOB.slow ]]; do sleep 0.05; done
	[[ -e $SHARED/broken ]] && echo 'SELECT 1/0;' || echo 'COMMIT;'
} | psql --set ON_ERROR_STOP=1
`

// shopServer fails on the old schema.
const shopServer = `#!/bin/sh
echo "$JOB serves" >>"$SHARED/events"
exec psql -c 'SELECT note FROM orders'
`

// startReplicas returns when the replica a migrates, and b and c wait in this order.
func startReplicas(t *testing.T, script string) (r *rivals, a, b, c rival) {
	r = newRivals(t, "shop-schema")
	r.write("start", script)
	r.write("migrate", migrateTool)
	r.write("server", shopServer)
	r.write("a.slow", "")
	r.env = append(r.env, "PGHOST="+devagent.StartPostgres(t), "PGUSER=admin", "PGDATABASE=postgres", "PGPORT=5432")
	r.env = append(r.env, "PATH="+r.dir+":"+r.sh("echo $PATH"))
	r.sh("psql -c 'CREATE TABLE orders (id INT); CREATE TABLE migrations (id INT PRIMARY KEY)'")
	replica := func(name string) rival { return r.start(name, exec.Command("sh", filepath.Join(r.dir, "start"))) }
	a = replica("a")
	r.awaitEvent("a migrates")
	b = replica("b")
	r.awaitWaiters(1)
	c = replica("c")
	r.awaitWaiters(2)
	return r, a, b, c
}

// wantThenInAnyOrder checks the first events in their order, and the later ones sorted.
func (r *rivals) wantThenInAnyOrder(first []string, later ...string) {
	r.Helper()
	got := r.events()
	slices.Sort(got[min(len(first), len(got)):])
	if want := slices.Concat(first, later); !slices.Equal(got, want) {
		r.Errorf("the events are %q, want %q", got, want)
	}
}

func TestMigration(t *testing.T) {
	script := runBy(t, "docs/migration.md", t.Name())[0].text

	t.Run("one replica migrates, and all serve", func(t *testing.T) {
		t.Parallel()
		r, a, b, c := startReplicas(t, script)
		r.remove("a.slow")
		r.wantStatus(0, a, b, c)
		r.wantThenInAnyOrder([]string{"a migrates"}, "a serves", "b serves", "c serves")
	})
	t.Run("the next takes over from a killed one", func(t *testing.T) {
		t.Parallel()
		r, a, b, c := startReplicas(t, script)
		a.Signal(syscall.SIGKILL)
		r.wantStatus(0, b, c)
		r.wantThenInAnyOrder([]string{"a migrates", "b migrates"}, "b serves", "c serves")
	})
	t.Run("nobody serves after a failed migration", func(t *testing.T) {
		t.Parallel()
		r, a, b, c := startReplicas(t, script)
		r.write("broken", "")
		r.remove("a.slow")
		r.wantStatus(3, a, b, c) // that of psql
		r.wantEvents("a migrates", "b migrates", "c migrates")
	})
	t.Run("a replica that loses the lock does not serve", func(t *testing.T) {
		t.Parallel()
		r, a, b, c := startReplicas(t, script)
		r.sh("raftlock admin force-release shop-schema --yes")
		r.wantStatus(76, a)
		r.wantStatus(0, b, c)
		r.wantThenInAnyOrder([]string{"a migrates", "b migrates"}, "b serves", "c serves")
	})
}
