//go:build stepwise

package promise

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A move takes a world from one state to the next.
type move struct {
	verb  verb
	pipe  pipe
	event *event
}

type verb int

const (
	stepping verb = iota // a pipe takes its turn
	delaying             // a pipe misses its turns from now on: one choice
	resuming             // a delayed pipe goes on, at no cost
	happens              // an event: one choice
)

func (m move) cost() int {
	if m.verb == delaying || m.verb == happens {
		return 1
	}
	return 0
}

// alternatives calls f with each move that is possible instead of the next pipe's step.
func (w *world) alternatives(next pipe, f func(move)) {
	if next != atRest {
		f(move{verb: delaying, pipe: next})
	}
	for i := range events {
		if e := &events[i]; e.when == next && e.possible(w) {
			f(move{verb: happens, event: e})
		}
	}
	for p := pipe(0); next == atRest && p < atRest; p++ {
		if w.isDelayed(p) {
			f(move{verb: resuming, pipe: p})
		}
	}
}

// happening is a line of a trace.
type happening struct {
	move
	at   time.Duration
	what any
}

func (w *world) play(m move) {
	var what any
	switch m.verb {
	case stepping:
		what = pipes[m.pipe].step(w)
	case delaying:
		w.delay(m.pipe)
	case resuming:
		w.resume(m.pipe)
	case happens:
		m.event.do(w)
	}
	w.trace = append(w.trace, happening{m, w.now, what})
	w.react()
}

// react lets the application send what it has queued.
func (w *world) react() {
	if w.stream != nil {
		w.app.flush(w.stream)
	}
	w.noteMinimum()
}

// stepsMax is far more than any schedule takes, unless two parts answer each other for ever.
const stepsMax = 5000

// playChecked is play, and returns an error with the trace if the promise is broken afterwards.
func (w *world) playChecked(m move) error {
	w.play(m)
	broken := w.check()
	if len(w.trace) > stepsMax {
		broken = "the world does not come to rest"
	}
	if broken == "" {
		return nil
	}
	var text strings.Builder
	choices := 0
	for _, h := range w.trace {
		choices += h.cost()
		fmt.Fprintf(&text, "\n%4v %v", shown(h.at), h)
	}
	return fmt.Errorf("%s (%s; %d choices)%s", broken, w.scenario.name, choices, text.String())
}

func (h happening) String() string {
	switch h.verb {
	case delaying:
		return "* delay: " + pipes[h.pipe].name
	case resuming:
		return "* resume: " + pipes[h.pipe].name
	case happens:
		return "* " + h.event.name
	}
	return "    " + pipes[h.pipe].name + " " + describe(h.what)
}

func shown(t time.Duration) time.Duration { return (t - epoch).Round(10 * time.Millisecond) }

var (
	dull  = regexp.MustCompile(`(session|secret|secret_hash|process_key|identity|detail|except):\s*"([^"\\]|\\.)*"|(process|processes|agent):\s*\{[^}]*\}|long_lists:\s*true|clock_nanos:\s*\d+|<nil>`)
	nanos = regexp.MustCompile(`_nanos:\s*(\d+)`)
)

// describe shortens a message for a trace. Its deadlines stay readings of their own clocks.
func describe(what any) string {
	if e, ok := what.(entry); ok {
		what = e.commands()
	}
	text := nanos.ReplaceAllStringFunc(dull.ReplaceAllString(fmt.Sprint(what), ""), func(field string) string {
		n, _ := strconv.ParseInt(nanos.FindStringSubmatch(field)[1], 10, 64)
		return ":" + time.Duration(n).String()
	})
	return strings.Join(strings.Fields(text), " ")
}
