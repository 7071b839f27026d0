package fence

import (
	"regexp"
	"strings"
	"testing"
)

// notInPrerequisiteState is the SQLSTATE with which the installer refuses.
const notInPrerequisiteState = "55000"

// ownSchema returns a client whose search_path is a new schema with a fence. It has seen the token 9 for "report".
func ownSchema(t *testing.T, s store, schema string) client {
	c := s.connect(t)
	c.run("CREATE SCHEMA " + schema + "; SET search_path = " + schema + ";")
	if said := c.run(source(t, postgres)); said != "" {
		t.Errorf("the first installation in %s says: %s", schema, said)
	}
	c.run(s.alone("report", 9))
	return c
}

// The installer refuses to replace a table that was moved, and warns if the table was dropped.
func checkLostTable(t *testing.T, s store) {
	install := source(t, postgres)
	c := ownSchema(t, s, `"Shop"`)
	warns := func(when string) {
		t.Helper()
		if said := c.run(install); !strings.Contains(said, "WARNING") || !strings.Contains(said, "accepts stale tokens") {
			t.Errorf("%s, the installer says: %q", when, said)
		}
		c.run(s.alone("report", 9))
	}

	c.run("CREATE SCHEMA private; ALTER TABLE raftlock_tokens SET SCHEMA private;")
	_, err := c.do(install)
	if code(err) != notInPrerequisiteState || !strings.Contains(err.Error(), "moved to private.raftlock_tokens") {
		t.Fatalf("after a move, the installer says: %v", err)
	}
	c.expect("42P01", s.alone("report", 8)) // there is still no table
	ownSchema(t, s, "new_tenant")
	c.run("ALTER TABLE private.raftlock_tokens " + regexp.MustCompile(`SET SCHEMA [^.]+`).FindString(err.Error()) + ";")
	if said := c.run(install); said != "" {
		t.Errorf("with the table back, the installer says: %s", said)
	}
	c.expect(stale, s.alone("report", 8))

	s.connect(t).run("CREATE TEMPORARY TABLE raftlock_tokens ();")
	c.run("DROP TABLE raftlock_tokens;")
	warns("beside other fences and a temporary table")

	c.run("DROP TABLE raftlock_tokens; CREATE TABLE private.raftlock_tokens ();")
	c.expect(notInPrerequisiteState, install)
	c.run(regexp.MustCompile(`DROP FUNCTION [^,]+`).FindString(err.Error()) + ";" + install + s.alone("report", 1))
	c.run("DROP SCHEMA private CASCADE;")
}

// A function that has moved still looks for its table in the old schema, so the installer must create none there.
func checkMovedFence(t *testing.T, s store) {
	const (
		table    = `CREATE SCHEMA "New"; ALTER TABLE raftlock_tokens SET SCHEMA "New";`
		function = `ALTER FUNCTION raftlock_fence SET SCHEMA "New";`
		renamed  = `ALTER SCHEMA "Old" RENAME TO "New";`
		cleanUp  = `DROP SCHEMA IF EXISTS "Old", "New", other, tenant CASCADE;`
	)
	install := source(t, postgres)
	for name, move := range map[string]string{
		"with its table":                 table + function,
		"with its schema":                renamed + `CREATE SCHEMA "Old";`,
		"from the path's first schema":   renamed + `CREATE SCHEMA other; SET search_path = "Old", other;`,
		"from the path's second schema":  table + function + `CREATE SCHEMA other; SET search_path = other, "Old";`,
		"to another schema than a table": table + "CREATE SCHEMA other; ALTER FUNCTION raftlock_fence SET SCHEMA other;",
	} {
		t.Run(name, func(t *testing.T) {
			c := ownSchema(t, s, `"Old"`)
			defer c.run(cleanUp)
			c.run(move)
			if _, err := c.do(install); code(err) != notInPrerequisiteState || !strings.Contains(err.Error(), `"New"`) {
				t.Fatalf("the installer says: %v", err)
			}
			ownSchema(t, s, "tenant")
			c.run(`SET search_path = "New";` + install)
			c.expect(stale, s.alone("report", 8))
		})
	}

	t.Run("from the user's schema", func(t *testing.T) {
		user := s.connect(t).run("SELECT current_user;")
		c := ownSchema(t, s, user)
		defer c.run(cleanUp)
		c.run(`ALTER SCHEMA ` + user + ` RENAME TO "New"; CREATE SCHEMA other; SET search_path = "$user", other;`)
		if _, err := c.do(install); code(err) != notInPrerequisiteState {
			t.Errorf("the installer says: %v", err)
		}
	})

	c := ownSchema(t, s, `"Old"`)
	defer c.run(cleanUp)
	ownSchema(t, s, "tenant")
	const down = "DROP FUNCTION raftlock_fence; DROP TABLE raftlock_tokens;"
	if said := c.run(down + `SET search_path = "Old", other;` + install); said != "" {
		t.Errorf("after a down-migration, the installer says: %s", said)
	}
	c.run(table + function + `DROP TABLE "New".raftlock_tokens;`)
	if said := c.run(install); !strings.Contains(said, "accepts stale tokens") {
		t.Errorf("without the table of a moved fence, the installer says: %q", said)
	}
}

// Where default privileges give each new table to the web's roles, the guide's statement closes the table of tokens.
func checkClosedTable(t *testing.T, s store) {
	const denied = "42501"
	revoke := regexp.MustCompile("REVOKE [^`]+").FindString(readPage(t, guide))
	other := s.asAdmin().connect(t)
	other.run(`CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE writer;
		ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT ALL ON TABLES TO anon, authenticated;`)
	owner := ownSchema(t, s, "web")
	owner.run(`ALTER DEFAULT PRIVILEGES REVOKE ALL ON TABLES FROM anon, authenticated;
		GRANT USAGE ON SCHEMA web TO PUBLIC; GRANT SELECT, INSERT, UPDATE ON raftlock_tokens TO writer;`)
	other.run("SET search_path = web; SET ROLE anon; UPDATE raftlock_tokens SET token = token;")

	owner.run(revoke + ";" + source(t, postgres))
	for _, role := range []string{"anon", "authenticated"} {
		other.run("SET ROLE " + role + ";")
		for _, statement := range []string{
			"TABLE raftlock_tokens;", "UPDATE raftlock_tokens SET token = 1;", "DELETE FROM raftlock_tokens;",
			"TRUNCATE raftlock_tokens;", s.alone("report", 1<<53),
		} {
			other.expect(denied, statement)
		}
	}
	other.run("SET ROLE writer;" + s.alone("report", 10))
	owner.expect(stale, s.alone("report", 9))
	owner.run(s.alone("report", 11))
}
