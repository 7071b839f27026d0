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
}
