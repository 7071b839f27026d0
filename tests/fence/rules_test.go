package fence

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// The checks of this file apply to more than one store. Each uses the test's name as its resource.

func checkTokens(t *testing.T, s store) {
	c := s.connect(t)
	for _, step := range []struct {
		token any
		want  string
	}{
		{9, ok}, {9, ok}, {8, stale}, {10, ok}, {9, stale},
		{"NULL", invalid}, {0, invalid}, {-11, invalid}, {11.5, invalid}, {1<<53 + 1, invalid}, {"18446744073709551627", invalid}, {10, ok},
		{1<<53 - 2, ok}, {1<<53 - 3, stale}, {1<<53 - 1, ok}, {1<<53 - 2, stale}, {1 << 53, ok}, {1<<53 - 1, stale},
	} {
		c.expect(step.want, s.alone(t.Name(), step.token))
	}
	if _, err := c.do(s.alone(t.Name(), 7)); !strings.Contains(err.Error(), "stale token 7 for") || !strings.Contains(err.Error(), "the highest is 9007199254740992") {
		t.Errorf("the error does not name both tokens: %v", err)
	}
}

func checkNames(t *testing.T, s store) {
	var long string
	for len(long) < 1023 {
		long += rand.Text() // it cannot be compressed
	}
	long = long[:1023]
	names := []string{
		"order-a", "Order-A", "order-a ", "\u00e4", "a\u0308", "a", "🔒", "🔑", "1", "01", `'); DROP TABLE raftlock_tokens; -- \ % "`, long + "a", long + "b",
	}
	c := s.connect(t)
	for i, name := range names { // if two were one resource, the second token would be stale
		c.expect(ok, s.alone(name, 100-i))
		c.expect(stale, s.alone(name, 99-i))
	}
	c.expect(invalid, s.alone("", 1))
	if s.Kind != redis {
		c.expect(invalid, s.alone(long+"ab", 1))
		c.expect(invalid, "BEGIN;"+strings.Replace(s.fence("", 1), "''", "NULL", 1)+"COMMIT;")
	}
}

func checkTransactions(t *testing.T, s store) {
	c := s.connect(t)
	c.expect("25P01", s.fence(t.Name()+" (it's)", 9))
	c.run("BEGIN;" + s.fence(t.Name(), 9) + "ROLLBACK;")
	c.run(s.alone(t.Name(), 5))
	c.run("BEGIN;" + s.fence(t.Name(), 6) + s.fence(t.Name(), 6) + s.fence(t.Name()+"/other", 1) + "COMMIT;")
	s.install(t, source(t, s.Kind))
	c.expect(stale, s.alone(t.Name(), 5))

	// The manual's way to reset a fence.
	c.run("DELETE FROM raftlock_tokens WHERE resource = " + s.quote(t.Name()) + ";")
	c.run(s.alone(t.Name(), 1))
}

// awaitBlocked returns when n connections wait in a statement that names the test.
func awaitBlocked(t *testing.T, s store, n int) {
	t.Helper()
	query := "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND strpos(query, %s) > 0;"
	if s.Kind == mysql { // it shows the statement in the procedure, so its tests that block run one at a time
		query = "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'UPDATE raftlock_tokens%%' AND %s <> '';"
	}
	admin := s.asAdmin().connect(t)
	devagent.Await(t, patience, "blocked statements", func() bool { return admin.run(fmt.Sprintf(query, s.quote("'"+t.Name()+"'"))) == fmt.Sprint(n) })
}

var tables atomic.Int32

// newTable creates an empty table with a column n.
func newTable(t testing.TB, s store) string {
	name := fmt.Sprint("table", tables.Add(1))
	s.connect(t).run("CREATE TABLE " + name + " (n BIGINT);")
	return name
}

// One holder's transactions overlap. The next holder waits for them all, and then sees what they wrote.
func checkHandOver(t *testing.T, s store, level string) {
	table, first, second, next := newTable(t, s), s.connect(t), s.connect(t), s.connect(t)
	first.run(s.alone(t.Name(), 1))
	for token, pool := range [][]client{{first, second}, {first}} { // PostgreSQL notes one locker of a row in another way than two
		mine, theirs := s.begin(level)+s.fence(t.Name(), token+1), s.begin(level)+s.fence(t.Name(), token+2)
		for _, c := range pool {
			c.run(mine + "INSERT INTO " + table + " VALUES (1);")
		}
		next.send(theirs)
		awaitBlocked(t, s, 1)
		for _, c := range pool {
			c.run("COMMIT;")
		}
		_, err := next.answer()
		for s.Kind == postgres && level != "READ COMMITTED" && code(err) == retry {
			_, err = next.do("ROLLBACK;" + theirs)
		}
		must(t, err)
		if got, want := next.run("SELECT count(*) FROM "+table+"; COMMIT;"), fmt.Sprint(2+token); got != want {
			t.Errorf("the next holder sees %s of %s rows", got, want)
		}
		first.expect(stale, mine+"COMMIT;")
	}
}

// The former holder always has a transaction open, on one of four connections.
func checkBusyHolder(t *testing.T, s store, level string) {
	next, pause := s.connect(t), map[kind]string{postgres: "SELECT pg_sleep(0.05);", mysql: "DO SLEEP(0.05);"}[s.Kind]
	next.run(s.alone(t.Name(), 1))
	var commits atomic.Int32
	ended := make(chan error, 4)
	for range cap(ended) {
		c := s.connect(t)
		go func() {
			for {
				if _, err := c.do(s.begin(level) + s.fence(t.Name(), 1) + pause + "COMMIT;"); err != nil && code(err) != retry {
					ended <- err
					return
				}
				commits.Add(1)
			}
		}()
	}
	devagent.Await(t, patience, "the former holder's work", func() bool { return commits.Load() > 8 })
	devagent.Await(t, patience, "the next holder's commit", func() bool {
		_, err := next.do(s.begin(level) + s.fence(t.Name(), 2) + "COMMIT;")
		if code(err) != retry {
			must(t, err)
		}
		return err == nil
	})
	for range cap(ended) {
		if err := <-ended; code(err) != stale {
			t.Errorf("the former holder got %v", err)
		}
	}
}

// Writers take ever higher tokens, and add a row with the number of rows that they see. No store
// finds a conflict between such writes, so only the fence keeps the numbers different.
func checkRace(t *testing.T, s store, level string) {
	table := newTable(t, s)
	var token atomic.Int64
	g := group{t: t}
	for range 4 {
		c := s.connect(t)
		g.Go(func() {
			for range 25 {
				mine := token.Add(1)
				for range 4 {
					seen, err := c.do(s.begin(level) + s.fence(t.Name(), mine) + "SELECT count(*) FROM " + table + ";")
					if err == nil {
						_, err = c.do("INSERT INTO " + table + " VALUES (" + seen + "); COMMIT;")
					}
					if err != nil {
						_, _ = c.do("ROLLBACK;")
					}
					if got := code(err); got != ok && got != stale && got != retry {
						t.Error(err)
						return
					}
				}
			}
		})
	}
	g.Wait()
	counts := strings.FieldsFunc(s.connect(t).run("SELECT count(*), count(DISTINCT n) FROM "+table+";"), func(r rune) bool { return r == '|' || r == '\t' })
	if counts[0] == "0" || counts[0] != counts[1] {
		t.Errorf("%s rows have %s different numbers", counts[0], counts[1])
	}
}
