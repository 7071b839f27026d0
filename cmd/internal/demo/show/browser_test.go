package show

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/browser"
)

// A visitor presses every button. The cluster is a model; TestDemoPage presses them in a real one.
func TestPageInBrowser(t *testing.T) {
	browser.Needed(t)
	s, demo, _ := serve(t)
	demo.turn = 500 * time.Millisecond
	p := browser.Open(t, s.Link())
	end := demo.begin() // only now, because the logbook shows its first entry for just a few seconds
	defer end()
	host := func(n string) string { return "#hosts li:nth-child(" + n + ")" }

	p.Sees("h1", "Only one")
	p.Sees("#leader", "n1 leads. One more voter may fail.")
	p.Sees(host("1"), "holds the lock")
	p.Sees("#book", "Ann\nentry 1")

	for _, c := range []struct{ press, seen string }{{"Kill", "dead"}, {"Pause", "paused"}, {"Cut off", "cut off"}} {
		p.Click(c.press + " n2")
		p.Sees(host("2")+" .host", c.seen)
		p.Click("Bring back n2")
		p.Sees(host("2")+" .host", "voter")
	}
	p.Click("Kill n1")
	p.Sees("#leader", "n2 leads")
	p.Sees(host("2")+" .host", "leader")
	p.Click("Kill n2")
	p.Click("Kill n3")
	p.Sees("#leader", "Nobody gets the lock: two of the three voters must work, and none do. Bring one back.")
	for _, name := range []string{"n1", "n2", "n3"} {
		p.Click("Bring back " + name)
	}
	p.Sees("#leader", "One more voter may fail.")
	p.Click("Kill n2")
	p.Click("Kill n3")
	p.Sees("#leader", "Nobody gets the lock") // although the leader does not know yet that it is alone
	p.Click("Bring back n2")
	p.Click("Bring back n3")

	// On a narrow page no button moves away while the lock goes from one to the next.
	p.Picture(600, 800, false)
	p.Until(`document.querySelector("#hosts .holds") && new Set([...document.querySelectorAll("#hosts > li")].map((e) => e.offsetHeight)).size === 1`)
	p.Picture(1280, 900, false) // a narrow page scrolls when a story begins, so a click could miss

	p.Click("Pause Ben")
	p.Sees(host("3")+" .worker", "paused")
	p.Click("Resume Ben")
	p.Until(`!document.querySelector("#hosts").innerText.includes("paused")`)

	// Each step of the story, then all of them.
	for _, c := range []struct{ press, says string }{
		{"Play step 1", "Four programs"}, {"Play step 2", "One of them leads"}, {"Play step 3", "can be paused"},
		{"Stop the story", "can be paused"}, {"Tell me the story", "Four programs"},
	} {
		p.Click(c.press)
		p.Sees("#lines", c.says)
	}
	p.Sees("[aria-current]", "1. Taking turns")
	p.Click("Stop the story")
	p.Sees("#play", "Tell me the story")
	p.Click("Kill n3")
	p.Sees("#lines", "The brass disc is the lock.") // the explanation is back
	end()
	demo.board.Report("Ben", Waits, 0)
	p.Sees(host("3")+" .worker", "waits for its agent")
}
