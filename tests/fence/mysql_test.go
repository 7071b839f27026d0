package fence

import (
	"regexp"
	"slices"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestMySQL(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	s := startMySQL(t)
	t.Run("without DELIMITER", func(t *testing.T) { checkWithoutDelimiter(t, s) })
	t.Run("tokens", func(t *testing.T) { checkTokens(t, s) })
	t.Run("names", func(t *testing.T) { checkNames(t, s) })
	t.Run("transactions", func(t *testing.T) { checkTransactions(t, s) })
	t.Run("autocommit off", func(t *testing.T) { s.connect(t).run("SET autocommit = 0;" + s.fence(t.Name(), 1) + "COMMIT;") })
	t.Run("autocommit with parameters", func(t *testing.T) {
		c := s.connect(t)
		c.run("PREPARE p FROM '/* a comment */ CALL raftlock_fence(?, CAST(? AS UNSIGNED))'; SET @name = 'prepared', @token = 1;")
		c.expect("25P01", "EXECUTE p USING @name, @token;")
		c.run("BEGIN; EXECUTE p USING @name, @token; COMMIT;")
		c.expect("25P01", "EXECUTE p USING @name, @token;")
	})
	t.Run("character sets", func(t *testing.T) {
		c := s.connect(t)
		c.run(s.alone("für", 2))
		c.expect(stale, "BEGIN; CALL raftlock_fence(_latin1 X'66FC72', 1);")
	})
	t.Run("new resources do not wait for each other", func(t *testing.T) {
		s.connect(t).run("BEGIN;" + s.fence("order-1", 1))
		s.connect(t).run(s.alone("order-2", 1) + s.alone("order-0", 1))
	})
	t.Run("stall", func(t *testing.T) {
		former := s.connect(t)
		former.run(s.limitIdleTime() + "BEGIN;" + s.fence(t.Name(), 1))
		s.connect(t).run(s.alone(t.Name(), 2))
		former.expect(disconnected, "COMMIT;")
	})
	for _, level := range append(levels, "READ UNCOMMITTED") {
		t.Run("hand-over/"+level, func(t *testing.T) { checkHandOver(t, s, level) })
		t.Run("busy/"+level, func(t *testing.T) { checkBusyHolder(t, s, level) })
		t.Run("race/"+level, func(t *testing.T) { checkRace(t, s, level) })
	}
	if otherStores == "" { // newer versions of MariaDB have this setting by default
		s.asAdmin().connect(t).run("SET GLOBAL innodb_snapshot_isolation = ON;")
		for _, level := range []string{"REPEATABLE READ", "SERIALIZABLE"} {
			t.Run("snapshot isolation/"+level, func(t *testing.T) { checkRace(t, s, level) })
		}
	}
}

// limitIdleTime has the settings that the manual names.
func (s store) limitIdleTime() string {
	switch {
	case s.Kind != mysql:
		return ""
	case otherStores != "":
		return "SET wait_timeout = 2;"
	}
	return "SET idle_transaction_timeout = 2;"
}

// A driver that allows several statements can send the whole file in one request. So does the client, with a delimiter that is not in the file.
func checkWithoutDelimiter(t *testing.T, s store) {
	file := regexp.MustCompile(`(?m)^(DELIMITER .*|//)\n`).ReplaceAllString(source(t, mysql), "")
	s.connect(t).run("DROP PROCEDURE raftlock_fence; DROP TABLE raftlock_tokens;")
	tool := s
	tool.Client = append(slices.Clone(s.Client), "--delimiter=@@@")
	tool.connect(t).run(file + "@@@\nDELIMITER ;")
	s.connect(t).run(s.alone(t.Name(), 1))
}
