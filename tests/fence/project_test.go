package fence

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/markdown"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	guide     = "fencing.md"
	reference = "fencing-reference.md"
	recipes   = "fencing-recipes.md"
)

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", page))
	must(t, err)
	return string(text)
}

// blocks returns the code between a heading of a page and the next heading. There must be n blocks.
func blocks(t *testing.T, page, heading string, n int) []string {
	t.Helper()
	_, section, _ := strings.Cut(readPage(t, page), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	var found []string
	for _, b := range markdown.Blocks(section) {
		found = append(found, b.Text)
	}
	if len(found) != n {
		t.Fatalf("%s has %d blocks under %q, and the test knows %d", page, len(found), heading, n)
	}
	return found
}

// A site is an agent and the SQL servers, with the environment in which programs find them.
type site struct {
	pg, maria store
	agent     *devagent.Agent
	env       []string
}

func startSite(t *testing.T) site {
	s := site{pg: startPostgres(t), maria: startMySQL(t), agent: devagent.Start(t, bin)}
	s.maria.asAdmin().connect(t).run("CREATE DATABASE shop; GRANT ALL ON shop.* TO app@localhost; CREATE TABLE shop.reports (line TEXT, id INT PRIMARY KEY);")
	s.maria.Client[len(s.maria.Client)-1] = "shop"
	tree, err := filepath.Abs(root)
	must(t, err)
	s.env = append(s.agent.Env(), "TREE="+tree,
		"PGHOST="+filepath.Dir(s.pg.Socket), "PGPORT=5432", "PGUSER=app", "PGDATABASE=postgres", "PGSSLMODE=disable",
		"MYSQL="+s.maria.Client[0], "MYSQL_SOCKET="+s.maria.Socket, "JDBC_URL=jdbc:mariadb://localhost/shop?user=app&localSocket="+s.maria.Socket)
	return s
}

// run gives a subtest a new project with the file fence.sql. PostgreSQL has the table reports, and no fence.
func (s site) run(t *testing.T, name string, test func(*project)) {
	t.Run(name, func(t *testing.T) {
		p := &project{site: s, t: t, dir: t.TempDir()}
		p.env = slices.Clone(s.env)
		s.pg.asAdmin().connect(t).run("DROP SCHEMA public CASCADE; CREATE SCHEMA public AUTHORIZATION app; SET ROLE app; CREATE TABLE reports (line TEXT, id SERIAL PRIMARY KEY);")
		p.succeeds(blocks(t, recipes, "Write the migration", 1)[0])
		test(p)
	})
}

// A project is the directory in which a reader follows the manual.
type project struct {
	site
	t   *testing.T
	dir string
}

// longWaits raises the recipes' timeouts. In contend, one caller waits for the lock while the next one starts,
// which can take more than 10 s on a busy host.
var longWaits = strings.NewReplacer(
	`"report", timeout=10)`, `"report", timeout=120)`, ".timeout(Duration.ofSeconds(10))", ".timeout(Duration.ofSeconds(120))")

func (p *project) write(name, text string) {
	path := filepath.Join(p.dir, name)
	must(p.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(p.t, os.WriteFile(path, []byte(longWaits.Replace(text)), 0o600))
}

// writeChanged writes code with a mistake in it.
func (p *project) writeChanged(name, text, right, wrong string) {
	p.t.Helper()
	p.write(name, p.changed(text, right, wrong))
}

func (p *project) changed(text, right, wrong string) string {
	p.t.Helper()
	if !strings.Contains(text, right) {
		p.t.Fatalf("the code lacks %q:\n%s", right, text)
	}
	return strings.ReplaceAll(text, right, wrong)
}

func (p *project) shell(script string) (string, error) {
	const mysql = `mysql() { command "$MYSQL" --no-defaults --socket="$MYSQL_SOCKET" --user=app "$@"; }` + "\n"
	cmd := exec.CommandContext(p.t.Context(), "bash", "-euo", "pipefail", "-c", mysql+script)
	cmd.Dir, cmd.Env = p.dir, p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (p *project) succeeds(script string) {
	p.t.Helper()
	if out, err := p.shell(script); err != nil {
		p.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (p *project) fails(script, message string) {
	p.t.Helper()
	if out, err := p.shell(script); err == nil || !strings.Contains(out, message) {
		p.t.Errorf("%s should fail with %q: %v\n%s", script, message, err, out)
	}
}

const (
	staleToken = "the token is stale"
	noFence    = `UPDATE on "reports" has no fence`
)

// writesUntilStale expects that a program writes its lines, and that after a higher token it fails and writes nothing.
func (p *project) writesUntilStale(s store, program, lines, refusal string) {
	p.t.Helper()
	c := s.connect(p.t)
	resource, count, reset := "report", "SELECT count(*) FROM reports;", "DELETE FROM raftlock_tokens;"
	if s.Kind == redis {
		resource, count, reset = "{report}:fence", "LLEN {report}:lines", "DEL {report}:fence"
	}
	p.succeeds(program)
	c.run(s.alone(resource, 1<<53))
	p.fails(program, refusal)
	if got := c.run(count); got != lines {
		p.t.Errorf("there are %s lines, want %s", got, lines)
	}
	c.run(reset)
}

// emptyReport leaves one row in the table, with the id 1 and no text.
func (p *project) emptyReport(s store) {
	p.t.Helper()
	const reset = "DELETE FROM reports; INSERT INTO reports (id, line) VALUES (1, ''); DELETE FROM raftlock_tokens;"
	c := s.connect(p.t)
	defer c.close()
	c.run("DELETE FROM raftlock_tokens; BEGIN;" + s.fence("report", 1) + reset + "COMMIT;")
}

// hasLine expects a text in the rows of a table.
func (p *project) hasLine(s store, table, want, after string) {
	p.t.Helper()
	c := s.connect(p.t)
	defer c.close()
	if got := c.run("SELECT line FROM " + table + ";"); got != want {
		p.t.Errorf("after %s, %s has %q, want %q", after, table, got, want)
	}
}

// changesUntilStale expects that a program adds a text to the row, and that after a higher token it fails and
// changes nothing. The program finds "a" in LINE.
func (p *project) changesUntilStale(s store, program, text, refusal string) {
	p.t.Helper()
	p.emptyReport(s)
	p.succeeds("export LINE=a;" + program)
	c := s.connect(p.t)
	defer c.close()
	c.run(s.alone("report", 1<<53))
	p.fails("export LINE=a;"+program, refusal)
	p.hasLine(s, "reports", text, program)
	c.run("DELETE FROM raftlock_tokens;")
}

// installs expects that a migration puts the functions into PostgreSQL as they were printed. Only comments may go.
func (p *project) installs(migration string) {
	p.t.Helper()
	const bodies = "SELECT proname, regexp_replace(prosrc, '--.*', '', 'gn') FROM pg_proc WHERE proname LIKE 'raftlock%' ORDER BY 1;"
	p.succeeds(migration)
	c := p.pg.connect(p.t)
	if got, want := c.run(bodies), c.run("BEGIN;"+source(p.t, postgres)+bodies+"ROLLBACK;"); got != want {
		p.t.Errorf("%s has changed the functions to:\n%s", migration, got)
	}
}

// installsInMySQL expects that a migration makes a working fence from the manual's table.sql and procedure.sql.
func (p *project) installsInMySQL(migration string) {
	p.t.Helper()
	c := p.maria.connect(p.t)
	c.run("DROP PROCEDURE IF EXISTS raftlock_fence; DROP TABLE IF EXISTS raftlock_tokens;")
	p.succeeds(blocks(p.t, reference, "Install with a migration tool", 1)[0] + migration)
	c.run(p.maria.alone("migrated", 2))
	c.expect(stale, p.maria.alone("migrated", 1))
}

func (p *project) needsFile(path, missing string) {
	p.t.Helper()
	if _, err := os.Stat(path); err != nil {
		needs.LeaveOut(p.t, missing)
	}
}

func (p *project) usePython() {
	python, env := devagent.Python(p.t, root)
	p.env = append(append(p.env, env...), "PYTHON="+python)
	// A file takes the place of the project's own bytecode, because Python can miss a change within the same second.
	dir, err := filepath.EvalSymlinks(p.dir)
	must(p.t, err)
	own := filepath.Join(devagent.Bytecode(p.t, root), dir)
	must(p.t, os.MkdirAll(filepath.Dir(own), 0o755))
	must(p.t, os.WriteFile(own, nil, 0o600))
}

func (p *project) useNode(packages string) {
	p.needsFile(filepath.Join(root, ".bin", "drivers", "node"), "Node.js (make node-driver)")
	p.succeeds("npm install --prefix . --ignore-scripts --no-audit --no-fund " + packages + `; ln -s "$TREE/sdk/node" node_modules/raftlock`)
}

// useJava puts the project, the client and more on the class path.
func (p *project) useJava(more ...string) {
	p.needsFile(filepath.Join(root, ".bin", "drivers", "java"), "Java (make java-driver)")
	client, err := filepath.Abs(filepath.Join(root, "sdk", "java", "target", "classes"))
	must(p.t, err)
	p.env = append(p.env, "CLASSPATH="+strings.Join(append(more, ".", client), ":"), "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1")
}
