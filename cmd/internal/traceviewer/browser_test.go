package traceviewer

import (
	"fmt"
	"strings"
	"testing"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/raftlock/raftlock/tests/helpers/browser"
)

func TestPageInBrowser(t *testing.T) {
	browser.Needed(t)
	s := serving(t)
	p := browser.Open(t, s.Link())
	p.Resize(390, 800)
	p.Sees("#none", "Nobody had to wait yet.")

	data := waited("ann", "n2", 10, 30, billing...)
	scope := data.ResourceSpans[0].ScopeSpans[0]
	scope.Spans = append(scope.Spans, &otlp.Span{TraceId: []byte("ann"), SpanId: []byte("x"), ParentSpanId: []byte("w"), Name: "a quick step",
		StartTimeUnixNano: scope.Spans[0].StartTimeUnixNano, EndTimeUnixNano: scope.Spans[0].StartTimeUnixNano + 1})
	s.add(data, time.Now())
	p.Sees("#summary", "The acquire spent 20.00s in the queue, behind billing, which had it for 12.00s and released it, the longest of 4 holders. It was granted after 20.00s.")
	p.Sees("#holder", "billing (on n1, pid 41, token 7)")
	p.Click("Show 1 quick step")
	p.Sees("#steps", "a quick step")
	p.Click("Hide quick steps")

	// Each entry says whose acquire it is. What users typed stays text, and none of it is cut off.
	s.add(waited("<b>ben</b>", "n3", 9, 29, append([]string{"holder.command", strings.Repeat("W", 70)}, billing...)...), time.Now())
	p.Sees("#list li:nth-child(2)", "<b>ben</b> (on n3)")
	p.Sees("#waiter", "ann (on n2)")

	// The keyboard alone chooses another acquire.
	p.Visit(s.Link())
	p.Sees("#list", "ben")
	for _, key := range []string{"Tab", "Tab", "Tab", "Enter"} {
		p.Press(key)
	}
	p.Sees("#waiter", "<b>ben</b> (on n3)")
	p.Until(`document.activeElement.id === "one"`)
	p.Until(`[...document.querySelectorAll("html, main *")].every((e) => e.scrollWidth <= e.clientWidth + 1 && !e.title) && innerWidth === 390`)

	// The chosen acquire, a selection in it, and the entry with the focus outlast the end of the list.
	p.Read(`document.querySelector("#list button").focus(); getSelection().selectAllChildren(document.querySelector("#steps .what"))`, new(any))
	for i := range uint64(reportsMax + 5) {
		s.add(waited(fmt.Sprint("job-", i), "n1", 40, 60+i, billing...), time.Now())
	}
	p.Sees("#cut", "The list is cut to the last 50 of 57.")
	p.Until(`document.activeElement.innerText.includes("ann (on n2)") && String(getSelection()).includes("POST /locks/acquire")`)
	p.Sees("#waiter", "<b>ben</b> (on n3)")
	p.Visit(s.Link())
	p.Sees("#list [aria-current]", "<b>ben</b> (on n3)")
	p.Sees("#waiter", "<b>ben</b> (on n3)")
}
