package fence

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestRedis(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	s := startRedis(t)
	t.Run("tokens", func(t *testing.T) { checkTokens(t, s) })
	t.Run("names", func(t *testing.T) { checkNames(t, s) })
	t.Run("commands", func(t *testing.T) {
		c, eval := s.connect(t), "EVALSHA "+s.Script+" "
		for _, step := range []struct{ command, reply, code string }{
			{"2 fence text 5 GET", "", ok},
			{"2 fence text 4 SET late", "", stale}, // the read has stored its token
			{"2 fence text 5 SET hello EX 3600", "OK", ok},
			{"3 fence text moved 5 RENAME", "OK", ok},
			{"2 fence moved 5 LPUSH x", "", "WRONGTYPE"},
			{"2 moved fence 6 SET x", "", invalid}, // the keys in the wrong order
			{"2 fence fence 6 SET 1", "", invalid}, // it would lower the token
			{"2 fence moved 06 SET x", "", invalid},
			{"2 fence moved 6e0 SET x", "", invalid},
			{"2 fence moved 6", "", invalid},
			{"0 6 PING", "", invalid},
			{"2 fence moved 5 GET", "hello", ok},
		} {
			if reply, err := c.do(eval + step.command); reply != step.reply || code(err) != step.code {
				t.Errorf("%+v: got %q, %v", step, reply, err)
			}
		}
		c.expect(stale, "MULTI\n"+eval+"2 fence first 4 SET x\n"+eval+"2 fence second 4 SET x\nEXEC")
		if got := c.run("EXISTS first second"); got != "0" {
			t.Errorf("a stale MULTI wrote %s keys", got)
		}
	})
	t.Run("several keys", func(t *testing.T) {
		c := s.connect(t)
		check := func(command, reply, want string) {
			t.Helper()
			if got, err := c.do("EVALSHA " + s.Script + " " + command); got != reply || code(err) != want {
				t.Errorf("%s: got %q, %v, want %q, %q", command, got, err, reply, want)
			}
		}
		always := func() {
			check("3 keys a b 9 MSET x y", "", invalid)
			check("3 keys a b 9 msetnx x y", "", invalid)
			check("2 keys a 5 MSET x", "OK", ok) // the refusals have not stored their token
			check("2 keys a 5 MSET x b y", "OK", ok)
			check("2 keys b 5 GET", "y", ok)
			check("3 keys a b 5 DEL", "2", ok)
		}
		always()
		check("3 keys or a 9 BITOP AND", "", invalid) // it would be BITOP OR, into the key a
		check("3 keys 2 3 9 SINTERCARD 2", "", invalid)
		check("3 keys a b 9 RPUSH x", "", invalid)
		check("2 keys a 5 ZADD 1 x", "1", ok)
		check("2 keys b 5 ZUNIONSTORE 1 a", "1", ok)

		c.run("ACL SETUSER writer on nopass ~* +@all -command\nAUTH writer any")
		always()
	})
}
