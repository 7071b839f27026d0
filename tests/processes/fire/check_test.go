package fire

import (
	"slices"
	"testing"
	"time"
)

const second = time.Second

// truth returns a history in which nothing is wrong. One holder releases its lock. The
// next one is killed. A third is stopped, and loses the lock. A fourth holds it. One
// client asked and was refused, one gave up waiting, and one was granted the lock without
// hearing of it. One more grant is known only from a read.
func truth() *History {
	acquire := func(id string, asked, told time.Duration, token uint64) *Acquire {
		return &Acquire{
			ID: id, Lock: "x", Asked: asked, Told: told, Outcome: Done, Token: token, TTL: 2 * second, Watched: true, Died: Never, Over: Never,
			Hold: Hold{Deadline: told + 2*second, LastValid: told, FirstLost: Never, GivenUp: Never, Released: Never, Refused: Never},
		}
	}
	first, killed := acquire("first", 1*second, 2*second, 1), acquire("killed", 1*second, 5*second, 2)
	first.Hold.GivenUp, first.Hold.Released, first.Hold.Release = 3*second, 5*second, Done
	first.Hold.Deadline = 6 * second
	killed.Died = 6 * second
	stopped, last := acquire("stopped", 5*second, 7*second, 3), acquire("last", 8*second, 12*second, 5)
	stopped.Hold.FirstLost = 13 * second
	last.Hold.GivenUp, last.Hold.Released, last.Hold.Release = 14*second, 15*second, Done
	last.Hold.Deadline = 16 * second
	next := acquire("next", 14*second, 20*second, 7)
	next.Hold.Deadline = 22 * second
	refused := &Acquire{ID: "refused", Lock: "x", Asked: 7 * second, Told: 8 * second, Outcome: Held, Died: Never, Over: Never}
	undone := &Acquire{ID: "undone", Lock: "x", Asked: 14 * second, Told: 15 * second, Outcome: Unknown, Died: Never, Over: 30 * second}
	undone.Hold.GivenUp = 29 * second
	gaveUp := &Acquire{ID: "gave up", Lock: "x", Asked: 1 * second, Told: 2 * second, Outcome: Unknown, Died: Never, Over: 6 * second}
	unheard := &Acquire{ID: "unheard", Lock: "x", Asked: 8 * second, Told: Never, Died: 10 * second, TTL: 2 * second, Watched: true, Over: Never}
	read := func(asked time.Duration, token uint64, holder string) *Read {
		return &Read{Client: "reader", Lock: "x", Asked: asked, Told: asked + second/10, Token: token, Holder: holder}
	}
	return &History{
		Acquires: []*Acquire{first, killed, stopped, last, refused, gaveUp, unheard, undone, next},
		Reads: []*Read{
			read(second/2, 0, ""), read(5*second, 2, "killed"), read(8*second, 3, "stopped"),
			read(10*second, 4, "unheard"), read(11*second, 0, ""), read(13*second, 5, "last"),
			read(18*second, 6, "undone"), read(21*second, 7, "next"),
			read(23*second, 8, ""), read(24*second, 0, ""),
		},
		Quiet: []Span{{From: 0, To: 20 * second}},
	}
}

var bounds = Bounds{Watched: second, Slack: second}

func (h *History) acquire(id string) *Acquire {
	return h.Acquires[slices.IndexFunc(h.Acquires, func(a *Acquire) bool { return a.ID == id })]
}

func TestTruth(t *testing.T) {
	for _, v := range Check(truth(), 0, bounds) {
		t.Error(v)
	}
}

// Each case makes one thing in the history wrong, and the named check must find it.
func TestLies(t *testing.T) {
	for _, test := range []struct {
		check, lie string
		tell       func(*History)
	}{
		{"order", "one token for two", func(h *History) { h.acquire("last").Token = 3 }},
		{"order", "a token below that of an earlier grant", func(h *History) { h.acquire("last").Token = 1 << 3; h.acquire("stopped").Token = 9 }},
		{"order", "a token below that of another lock's earlier grant", func(h *History) {
			h.Acquires = append(h.Acquires, &Acquire{ID: "other", Lock: "y", Asked: 13 * second, Told: 14 * second, Outcome: Done, Token: 4, Died: Never})
		}},
		{"order", "a token is read as another's", func(h *History) { h.Reads[1].Holder = "first" }},
		{"order", "a read of what was granted for another lock", func(h *History) { h.Reads[1].Lock = "y" }},
		{"exclusion", "the holder deadline reaches beyond the next grant", func(h *History) { h.acquire("stopped").Hold.Deadline = 11 * second }},
		{"exclusion", "the holder deadline reaches beyond a grant that only a read told of", func(h *History) {
			h.acquire("stopped").Hold.Deadline = 11 * second
			h.acquire("last").Told = 15 * second
		}},
		{"exclusion", "it is given up after the next grant", func(h *History) { h.acquire("first").Hold.GivenUp = 5*second + 1 }},
		{"exclusion", "the next one is granted before the holder was killed", func(h *History) {
			h.acquire("killed").Died = 8 * second
			h.acquire("killed").Hold.Deadline = 9 * second
		}},
		{"loss", "valid after the next grant", func(h *History) { h.acquire("stopped").Hold.LastValid = 13 * second }},
		{"loss", "valid after its write was refused for its token", func(h *History) { h.acquire("last").Hold.Refused = 12*second - 1 }},
		{"loss", "valid after lost", func(h *History) { h.acquire("stopped").Hold.Again = 1 }},
		{"ends", "a dead holder is read long after", func(h *History) { h.Reads[1].Asked, h.Reads[1].Told = 7*second+1, 8*second }},
		{"ends", "a dead holder that nobody watched is read after its lease", func(h *History) {
			h.acquire("unheard").Watched = false
			h.Reads[3].Asked, h.Reads[3].Told = 14*second, 15*second
		}},
		{"linear", "a read of nobody while one holds", func(h *History) {
			h.acquire("last").Hold.LastValid = 14 * second
			h.Reads[5].Token, h.Reads[5].Holder = 0, ""
		}},
		{"linear", "a read of a holder before it asked", func(h *History) { h.Reads[1].Asked, h.Reads[1].Told = second/2, second*6/10 }},
		{"linear", "a read of the former holder", func(h *History) { h.Reads[5].Token, h.Reads[5].Holder = 3, "stopped" }},
		{"linear", "a token that nobody asked for", func(h *History) { h.Reads[3].Holder = "nobody" }},
		{"linear", "a read of a holder whose session was over", func(h *History) {
			h.acquire("stopped").Over = 9 * second
			h.Reads[3] = &Read{Client: "reader", Lock: "x", Asked: 10 * second, Told: 11 * second, Token: 3, Holder: "stopped"}
		}},
		{"linear", "a hold of nobody knows whom under another's", func(h *History) {
			h.Reads = append(h.Reads, &Read{Client: "reader", Lock: "x", Asked: 7500 * time.Millisecond, Told: 7600 * time.Millisecond, Token: 9})
		}},
		{"linear", "a refusal although it was free", func(h *History) {
			a := h.acquire("refused")
			a.Asked, a.Told = second/10, second/5
		}},
		{"linear", "two hold at once", func(h *History) { h.acquire("stopped").Hold.LastValid = 13 * second }},
	} {
		t.Run(test.check+": "+test.lie, func(t *testing.T) {
			h := truth()
			test.tell(h)
			found := Check(h, 0, bounds)
			if !slices.ContainsFunc(found, func(v Violation) bool { return v.Check == test.check }) {
				t.Errorf("nothing was said of it; found: %v", found)
			}
		})
	}
}

// Tokens must also rise from one history of a cluster to the next.
func TestTokensRiseOverHistories(t *testing.T) {
	if found := Order(truth(), 1); len(found) == 0 {
		t.Error("a token of before was granted again, and nothing was said of it")
	}
}

// A dead client may still be read as the holder during a fault, and for some time after it.
func TestFaultsExcuse(t *testing.T) {
	h := truth()
	h.Reads[1].Asked, h.Reads[1].Told = 7*second+1, 8*second
	h.Quiet = []Span{{From: 0, To: 4 * second}, {From: 7 * second, To: 20 * second}}
	if found := Ends(h, bounds); len(found) > 0 {
		t.Errorf("during faults, and 1 ns after: %v", found)
	}
}

// The history of the simulator's TestStoryPlainGrantExpiresUnheard: one call gets token 1, unheard, and then token 3.
func TestGrantThatExpiredUnheard(t *testing.T) {
	for _, test := range []struct {
		name   string
		valid  bool
		change func(*History)
	}{
		{"a read shows it", true, func(*History) {}},
		{"only a refusal shows it", true, func(h *History) { h.Reads = nil }},
		{"only reads show both grants", true, func(h *History) { h.Acquires[0].Outcome, h.Acquires[0].Token = Unknown, 0 }},
		{"only a refusal shows the second grant", true, func(h *History) {
			h.Acquires[0].Outcome, h.Acquires[0].Token, h.Reads = Unknown, 0, h.Reads[:1]
			h.Acquires[1].Over = 4 * second
			h.Acquires[2].Asked, h.Acquires[2].Told = 5*second, 5*second+1
		}},
		{"in a session", false, func(h *History) { h.Acquires[0].Lease = 0 }},
		{"the call was shorter than its lease", false, func(h *History) { h.Acquires[0].Lease = 10 * second }},
		{"reads show two grants within one lease", false, func(h *History) {
			h.Acquires[0].Outcome, h.Acquires[0].Token, h.Acquires[0].Lease = Unknown, 0, 10*second
		}},
		{"read before the call", false, func(h *History) { h.Reads[0].Asked, h.Reads[0].Told = 0, 1 }},
		{"read after the next grant", false, func(h *History) { h.Reads[0].Asked, h.Reads[0].Told = 5*second, 5*second+1 }},
		{"a grant after the one that was told", false, func(h *History) { h.Reads[1].Token = 4 }},
		{"refused before the call", false, func(h *History) { h.Acquires[2].Asked, h.Acquires[2].Told = 0, 1 }},
	} {
		h := &History{
			Acquires: []*Acquire{
				{ID: "o", Asked: second, Told: 6 * second, Outcome: Done, Token: 3, Lease: second, Over: Never},
				{ID: "p", Asked: 3 * second, Told: 4 * second, Outcome: Done, Token: 2, Over: Never},
				{ID: "refused", Asked: 2 * second, Told: 2*second + 1, Outcome: Held, Over: Never},
			},
			Reads: []*Read{
				{Asked: 2 * second, Told: 2*second + 1, Token: 1, Holder: "o"},
				{Asked: 7 * second, Told: 7*second + 1, Token: 3, Holder: "o"},
			},
		}
		test.change(h)
		if found := Linear(h, linearWithin); (len(found) == 0) != test.valid {
			t.Errorf("%s: found %v, want valid=%v", test.name, found, test.valid)
		}
	}
}
