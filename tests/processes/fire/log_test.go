package fire

import (
	"strings"
	"testing"
	"time"
)

// The log of a killed client ends in the middle of a line. The complete lines count, and
// the outcome of unanswered requests is open.
func TestLogOfAKilledClient(t *testing.T) {
	const log = `{"at":1,"do":"acquire","op":1,"lock":"x","ttl":9,"watched":true}
{"at":2,"do":"acquired","op":1,"outcome":"done","token":7}
{"at":3,"do":"look","op":1,"deadline":12,"valid":true}
{"at":4,"do":"look","op":1,"deadline":12}
{"at":5,"do":"look","op":1,"deadline":11,"valid":true}
{"at":5,"do":"read","op":2,"lock":"y"}
{"at":6,"do":"told","op":2,"outcome":"done","token":3,"holder":"b/1"}
{"at":6,"do":"read","op":3,"lock":"y"}
{"at":6,"do":"refused","op":1}
{"at":7,"do":"release","op":1}
{"at":8,"do":"acquire","op":4,"lock":"z"}
{"at":9,"do":"acqu`
	var h History
	if err := h.Add("a", []byte(log), 10); err != nil {
		t.Fatal(err)
	}
	if len(h.Acquires) != 2 || len(h.Reads) != 1 {
		t.Fatalf("%d acquires and %d reads", len(h.Acquires), len(h.Reads))
	}
	want := Acquire{
		ID: "a/1", Lock: "x", Asked: 1, Told: 2, Outcome: Done, Token: 7, TTL: 9, Watched: true, Died: 10, Over: Never,
		Hold: Hold{Deadline: 12, LastValid: 5, FirstLost: 4, Again: 1, GivenUp: 7, Released: Never, Refused: 6},
	}
	if *h.Acquires[0] != want {
		t.Errorf("the first acquire is %+v, not %+v", *h.Acquires[0], want)
	}
	if a := h.Acquires[1]; a.Told != Never || a.Outcome != "" || a.Token != 0 {
		t.Errorf("the open acquire is %+v", *a)
	}
	if r := *h.Reads[0]; r != (Read{Client: "a", Lock: "y", Asked: 5, Told: 6, Token: 3, Holder: "b/1"}) {
		t.Errorf("the read is %+v", r)
	}
}

// A closed session has released everything that it held. If the closing was confirmed,
// none of its requests can take effect later.
func TestLogOfAClosedSession(t *testing.T) {
	const log = `{"at":1,"do":"acquire","op":1,"session":1,"lock":"x"}
{"at":2,"do":"acquired","op":1,"outcome":"done","token":7}
{"at":3,"do":"acquire","op":2,"session":1,"lock":"y"}
{"at":3,"do":"acquire","op":3,"session":2,"lock":"z"}
{"at":4,"do":"close","session":1}
{"at":5,"do":"closed","session":1,"outcome":"done"}
{"at":6,"do":"close","session":2}
{"at":7,"do":"closed","session":2,"outcome":"unknown"}
`
	var h History
	if err := h.Add("a", []byte(log), Never); err != nil {
		t.Fatal(err)
	}
	if o := h.Acquires[0].Hold; o.GivenUp != 4 {
		t.Errorf("it was given up at %v", o.GivenUp)
	}
	for i, want := range []time.Duration{5, 5, Never} {
		if a := h.Acquires[i]; a.Over != want {
			t.Errorf("%s was over at %v, not %v", a.ID, a.Over, want)
		}
	}
}

func TestBrokenLogs(t *testing.T) {
	for _, log := range []string{"{\n", `{"do":"look","op":1}` + "\n", `{"do":"acquire"}` + "\n" + `{"do":"sing"}` + "\n"} {
		var h History
		if err := h.Add("a", []byte(log), time.Second); err == nil || !strings.Contains(err.Error(), "log of a, line") {
			t.Errorf("%q: %v", log, err)
		}
	}
}
