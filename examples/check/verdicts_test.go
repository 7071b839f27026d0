package check

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	readRule   = "Read after you have the lock"
	finishRule = "Finish before you release the lock"
	sameRule   = "Make every writer take the same lock"
)

var rules = []string{readRule, finishRule, sameRule}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	s := startServers(t)
	inCI := []string{"rule 2 faulty 0.003", "no lock 0.003"}
	fast, both := []string{"0.003"}, []string{"0.003", "5"}
	const skipping = "FLAGS=--try "
	for _, c := range []struct {
		name    string
		seconds []string
		args    []string
		status  int
		says    string
		rules   []string
	}{
		{"rule 1 faulty", both, work(app("reads-early")), failed, "changed by 1 instead of 2", []string{readRule}},
		{"rule 1 corrected", both, work(app("correct")), ok, "from 0 to 2", nil},
		{"rule 2 faulty", both, work(app("releases-early")), failed, "was released before", []string{finishRule}},
		{"checks constraints", fast, work(app("checks-constraints")), ok, "from 0 to 2", nil},
		{"checks constraints and commits late", fast, work(app("checks-constraints-and-commits-late")), failed, "was released before", []string{finishRule}},
		{"the number falls", fast, work("STEP=-1 " + app("correct")), ok, "from 0 to -2", nil},
		{"the number falls and an update is lost", fast, work("STEP=-1 " + app("reads-early")), failed, "changed by -1 instead of -2", []string{readRule}},
		{"one adds and one takes", fast, work(app("correct"), "--second", "STEP=-1 "+app("correct")), ok, "from 0 to 0", nil},
		{"no lock", fast, work(app("add")), failed, "nobody had taken", []string{sameRule}},
		{"rule 2 corrected", both, work(app("awaits-its-task")), ok, "from 0 to 2", nil},
		{"rule 3 faulty", both, work(app("correct"), "--second", app("other-lock")), failed, "the second caller wrote", []string{sameRule}},
		{"rule 3 corrected", both, work(app("correct"), "--second", "STEP=10 "+app("awaits-its-task")), ok, "from 11 to 22", nil},
		{"work after the answer", both, work(app("answers-first")), ok, "from 0 to 2", nil},
		{"long work", []string{"20"}, work(app("answers-first")), ok, "from 0 to 2", nil},
		{"long late work", []string{"20"}, work(app("releases-early")), failed, "was released before", []string{finishRule}},
		{"two commits", both, work(app("two-commits")), ok, "from 0 to 2", nil},
		{"a further write is late", both, work(app("writes-again-later")), failed, "a later write", []string{finishRule, sameRule}},
		{"only the first command reads early", fast, work(app("reads-early"), "--second", "STEP=10 "+app("correct")), failed, "changed by 1 instead of 11", []string{readRule}},
		{"shared lock", fast, work("FLAGS=--shared " + app("correct")), failed, "had 2 holders", []string{sameRule}},
		{"goes on without the lock", fast, work(app("goes-on-without")), failed, "the second caller wrote", []string{sameRule}},
		{"reads and writes in two holds", fast, work(app("locks-twice")), unsure, "4 times", nil},

		{"skips", both, work(skipping+app("correct"), "--skips"), ok, "from 0 to 1", nil},
		{"skips and keeps the lock", fast, work("FLAGS=--hold-at-least=5m "+app("correct"), "--skips"), ok, "from 0 to 1", nil},
		{"waits and skips", fast, work(app("once"), "--skips"), ok, "from 0 to 1", nil},
		{"should skip but reads early", fast, work(app("once-reads-early"), "--skips"), failed, "did the work again", []string{readRule}},
		{"should skip but loses an update", fast, work(app("reads-early"), "--skips"), unsure, "or lost an update", nil},
		{"should skip but takes another lock", both, work(skipping+app("correct"), "--skips", "--second", app("other-lock")), failed, "the second caller wrote", []string{sameRule}},
		{"skips and has two transactions", fast, work(skipping+app("two-transactions"), "--skips"), unsure, "two transactions wrote", nil},
		{"should skip but queues the work", fast, work(app("one-worker")+" &", "--skips"), unsure, "did not see it skip", nil},
		{"skips unannounced", fast, work(skipping + app("correct")), unsure, "pass --skips", nil},
		{"waits and skips unannounced", fast, work(app("once")), unsure, "pass --skips", nil},

		{"waits only 2 s", fast, work("FLAGS=--wait=2s " + app("correct")), unsure, "Let it wait longer", nil},
		{"waits only 2 s and hides that", fast, work("FLAGS='--wait=2s -E0' " + app("correct")), unsure, "stopped waiting", nil},
		{"cancels its commit", fast, work(app("impatient")), unsure, "was cancelled", nil},
		{"is kept after the first round", fast, work("FLAGS=--hold-at-least=5m "+app("correct"), "--skips", "--second", skipping+app("correct")), unsure, "minimum time", nil},
		{"one worker", fast, work(app("one-worker")), unsure, "one worker", nil},
		{"the number stays", fast, work("STEP=0 " + app("correct")), unsure, "did not change the number", nil},
		{"the amounts differ", fast, work(`STEP='n + 1' ` + app("correct")), unsure, "changed by 3 instead of 2", nil},
		{"writes nothing", fast, work("true", "--timeout", "2"), unsure, "nothing was committed", nil},
		{"succeeds without the work", fast, work("echo 302 Found", "--timeout", "15"), unsure, "last output was:\n302 Found\nUNSURE", nil},
		{"the work fails", fast, work("echo no route; exit 7"), broken, "no route\nERROR: this command failed with status 7", nil},
		{"the second command is mistyped", fast, work(skipping+app("correct"), "--skips", "--second", "./nothing"), broken, "status 127: ./nothing", nil},

		{"misses a read before a try", both, work(skipping+app("reads-early"), "--skips"), ok, "Not tested: whether the work reads before it tries", nil},
	} {
		for _, seconds := range c.seconds {
			name := c.name + " " + seconds
			t.Run(name, func(t *testing.T) {
				if !slices.Contains(inCI, name) {
					needs.Only(t, "clients")
				}
				t.Parallel()
				u := s.database(t)
				u.env = append(u.env, "WORK="+seconds)
				out := u.check(c.args, c.status, c.says, []string{"\nok: ", "\nFAILED: ", "\nUNSURE: ", "\nERROR: "}[c.status])
				if !strings.HasPrefix(out, "This check is for a test environment") {
					t.Errorf("got this output, want it to begin with the warning:\n%s", out)
				}
				for _, rule := range rules {
					if got, want := strings.Contains(out, rule), slices.Contains(c.rules, rule); got != want {
						t.Errorf("the output names the rule %q: got %v, want %v:\n%s", rule, got, want, out)
					}
				}
			})
		}
	}
}

// Only the last item shows whether the work checks the stock under the lock.
func TestLastItem(t *testing.T) {
	needs.Only(t, "clients")
	t.Parallel()
	u := startServers(t).database(t)
	u.sql("UPDATE reports SET n = 5")
	u.check(work(app("oversells")), ok, "Not tested: whether the work checks a condition")
	u.sql("UPDATE reports SET n = 1")
	u.check(work(app("oversells"), "--skips"), failed, "from 1 to -1", readRule)
	u.sql("UPDATE reports SET n = 1")
	u.check(work(app("sells"), "--skips"), ok, "from 1 to 0")
}

func TestRulesAreTheManualsHeadings(t *testing.T) {
	page, err := os.ReadFile("../../docs/protect.md")
	must(t, err)
	for _, rule := range rules {
		if !strings.Contains(string(page), "\n## "+rule+"\n") {
			t.Errorf("docs/protect.md has no heading %q, which the verdicts name", rule)
		}
	}
}

func TestTables(t *testing.T) {
	needs.Only(t, "clients")
	t.Parallel()
	s := startServers(t)
	for _, c := range []struct{ name, table, create string }{
		{"in a schema", "shop.reports", "CREATE SCHEMA shop; CREATE TABLE shop.reports (id int, n int)"},
		{"quoted", `"Report"`, `CREATE TABLE "Report" (id int, n numeric(9, 0))`},
		{"odd", `"My Shop"."it's :key; 100%"`, `CREATE SCHEMA "My Shop"; CREATE TABLE "My Shop"."it's :key; 100%" (id int, n int)`},
		{"partitioned", "reports", "CREATE TABLE reports (id int, n int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF reports DEFAULT"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			u := s.emptyDatabase(t)
			u.table, u.lock = c.table, u.lock+` it's "$HOME" *`
			u.sql(c.create + "; INSERT INTO " + c.table + " VALUES (1, 40)")
			u.check(work(app("correct")), ok, "from 40 to 42")
			u.check(work(app("reads-early")), failed, readRule)
		})
	}

	// A delayed commit does not idle, and the application's own limits do not end it.
	t.Run("fenced", func(t *testing.T) {
		t.Parallel()
		u := s.database(t)
		u.output(u.command("bash", "-c", "raftlock fence postgres | psql -X --set ON_ERROR_STOP=1"))
		u.sql("CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON reports FOR EACH ROW EXECUTE FUNCTION raftlock_required('" + u.lock + "')")
		u.check(work("sleep 9; WORK=5 PGOPTIONS='-c lock_timeout=2s -c statement_timeout=2s' "+app("fenced")), ok, "from 0 to 2")
		u.check(work(app("correct")), broken, "has no fence")
		if got := u.sql("SELECT tgname FROM pg_trigger WHERE tgrelid = 'reports'::regclass"); got != "fenced" {
			t.Errorf("got the triggers %q, want fenced", got)
		}
	})
}
