package names

import "testing"

func TestHoldText(t *testing.T) {
	for want, h := range map[string]Hold{
		`"ann" with token 7 in exclusive mode`:                      {Owner: "ann", Token: 7, Holders: 1},
		`"uid:0@a" with token 7 in exclusive mode, 16 in the queue`: {Owner: "uid:0@a", Agent: "a", PID: 12, Token: 7, Waiters: 16},
		`"billing" (pid 12) of "uid:0@a" on "b" with token 7 in shared mode, and by 2 more`: {
			Owner: "uid:0@a", Agent: "b", Command: "billing", PID: 12, Token: 7, Shared: true, Holders: 3,
		},
		`"a\x1b\n" of "ann" with token 7 in permit mode`: {Owner: "ann", Command: "a\x1b\n", Token: 7, Permit: true},
	} {
		if got := h.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
