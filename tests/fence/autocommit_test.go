package fence

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const noTransaction = "protects nothing outside a transaction"

// callsAlone are statements that only call the fence. In pgbench, a colon marks a parameter.
var callsAlone = []string{
	"SELECT raftlock_fence(:name, :token);",
	`select public.raftlock_fence(:name, :token) AS "update";`,
	`SELECT "public"."raftlock_fence"(:name::varchar(80), CAST(:token AS numeric(20, 0)))::text fence;`,
	"SELECT CAST(raftlock_fence(lower(concat(:name::text, '')), :token, interval '1 minute') AS text);",
	"/* action='update' **/ SELECT /* it's */ raftlock_fence(:name, :token) -- then insert\n;",
	"SELECT raftlock_fence(mine => :token, name => :name) IS NULL, 'delete', E'\\' insert', $q$ merge $q$;",
	"SELECT 1 FROM raftlock_fence(:name, :token) AS f LIMIT 1;",
	"WITH f AS (SELECT raftlock_fence(:name, :token)) SELECT * FROM f;",
	"SELECT count(raftlock_fence(:name::text || i, :token)) FROM generate_series(1, 3) i;",
	"SELECT raftlock_fence('stored', 1), raftlock_fence(:name, :token);",
	"VALUES (raftlock_fence(:name, :token));",
	"SELECT raftlock_fence(:name, :token) AS update, 1 AS insert /* a /* nested */ delete */;",
}

// harmlessCalls are in a transaction, or write in the fence's statement.
var harmlessCalls = []string{
	"BEGIN;\nFENCE;\nCOMMIT;",
	"BEGIN ISOLATION LEVEL SERIALIZABLE;\nFENCE;\nCOMMIT;",
	"BEGIN;\nSAVEPOINT s;\nFENCE;\nROLLBACK TO s;\nFENCE;\nRELEASE s;\nEND;",
	"BEGIN;\nFENCE;\nSET CONSTRAINTS ALL IMMEDIATE;\nCOMMIT;",
	"BEGIN;\nSET CONSTRAINTS ALL IMMEDIATE;\nFENCE, raftlock_fence(:name::text || 'b', :token), raftlock_fence(:name, :token::bigint + 1);\nCOMMIT;",
	"WITH f AS (FENCE) INSERT INTO written SELECT 1 FROM f;",
	"UPDATE written SET n = 2 FROM raftlock_fence(:name, :token) AS f WHERE f::text = '';",
	"FENCE, write();",
	"FENCE, pg_notify('reports', 'done');",
	"SELECT write() FROM raftlock_fence(:name, :token);",
	"SELECT fence_only(:name, :token);",
}

// checkAutocommit sends statements as drivers do: as text, with parameters, and prepared. Each has a new token.
func checkAutocommit(t *testing.T, direct, pooled store) {
	needs.Programs(t, "pgbench")
	c := direct.connect(t)
	c.run(direct.alone("stored", 1) + `CREATE TABLE written AS SELECT 0 AS n;
		CREATE FUNCTION write() RETURNS void LANGUAGE sql AS 'INSERT INTO written VALUES (1)';
		CREATE FUNCTION fence_only(text, numeric) RETURNS void LANGUAGE sql AS 'SELECT raftlock_fence($1, $2)';`)
	calls := 0
	try := func(s store, protocol, script string, accepted bool) {
		t.Helper()
		calls++
		name := fmt.Sprintf("autocommit-%d-", calls)
		value := name
		if protocol == "simple" {
			value = s.quote(name)
		}
		cmd := exec.CommandContext(t.Context(), "pgbench", "--no-vacuum", "--transactions=1", "--file=-", "--protocol="+protocol,
			"--define=name="+value, "--define=token=7", "--host", filepath.Dir(s.Socket), "--port=5432", "--username=app", "postgres")
		cmd.Stdin = strings.NewReader(strings.ReplaceAll(script, "FENCE", "SELECT raftlock_fence(:name, :token)") + "\n")
		out, err := cmd.CombinedOutput()
		if accepted && err != nil || !accepted && !strings.Contains(string(out), noTransaction) {
			t.Errorf("%s, %s: want accepted = %v, got %v:\n%s", protocol, script, accepted, err, out)
		}
		if stored := c.run("SELECT EXISTS (SELECT FROM raftlock_tokens WHERE starts_with(resource, '"+name+"'));") == "t"; stored != accepted {
			t.Errorf("%s, %s: the token is stored = %v, want %v", protocol, script, stored, accepted)
		}
	}
	for _, protocol := range []string{"simple", "extended", "prepared"} {
		for _, script := range callsAlone {
			try(direct, protocol, script, false)
		}
		for _, script := range harmlessCalls {
			try(direct, protocol, script, true)
		}
	}
	try(pooled, "extended", callsAlone[0], false)
	try(pooled, "extended", harmlessCalls[0], true)

	// A connection remembers the statements that it has accepted for their text, and no others.
	const fence = "SELECT raftlock_fence('remembered', (SELECT count(*) FROM written))"
	c.run(fence + ", write();")
	c.run(fence + ", write();")
	for range 2 {
		c.expect("25P01", "SELECT raftlock_fence('remembered', 1000000) AS f;")
	}

	// In pgbench, an escaped semicolon joins statements into one request.
	for _, request := range []string{`BEGIN\; FENCE\; COMMIT;`, "BEGIN;\n" + `FENCE\; /* done */ END;`, `FENCE\; SELECT write();`,
		`FENCE\; CREATE SCHEMA migrated;`} {
		try(direct, "simple", request, true)
	}
	try(direct, "simple", `SET application_name = 'commit'\; FENCE;`, false)
	try(direct, "simple", "PREPARE p AS FENCE;\nEXECUTE p;", false)
	try(direct, "extended", "SET default_transaction_isolation = serializable;\nTABLE written;\nFENCE;", false)

	if c.run("SELECT current_setting('server_version_num')::int >= 140000;") == "t" { // an older pgbench has no pipelines
		for statements, accepted := range map[string]bool{
			"BEGIN;\nFENCE;\nCOMMIT;": true, "FENCE;\nSELECT write();": true, "SELECT write();\nFENCE;": true, "FENCE;": false,
		} {
			try(direct, "extended", "\\startpipeline\n"+statements+"\n\\endpipeline", accepted)
		}
	}
}

// The first installation of the trigger waits for a transaction with a new token. It must not hold up other holders for long.
func checkInstallationInUse(t *testing.T, s store) {
	install := source(t, postgres)
	owner, holder := ownSchema(t, s, "in_use"), s.connect(t)
	owner.run("DROP TRIGGER raftlock_not_alone ON raftlock_tokens;")
	holder.run("SET search_path = in_use; BEGIN;" + s.fence("report", "10, '1 hour'"))
	owner.expect("55P03", install)
	holder.run("COMMIT; BEGIN;" + s.fence("report", "10, '1 hour'"))
	if got := owner.run("BEGIN;" + install + "SHOW lock_timeout; COMMIT;"); got != "0" {
		t.Errorf("after the installation, lock_timeout is %s", got)
	}
	holder.run("COMMIT; BEGIN;" + s.fence("report", "11, '1 hour'"))
	owner.run(install)
	owner.expect("25P01", "SELECT raftlock_fence('other', 1) AS fence;")
}
