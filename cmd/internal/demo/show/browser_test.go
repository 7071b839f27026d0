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

	p.Click("Pause Ben")
	p.Sees(host("3")+" .worker", "paused")
	p.Click("Resume Ben")
	p.Until(`!document.querySelector("#hosts").innerText.includes("paused")`)

	// Each step of the story, then all of them.
	for _, c := range []struct{ press, says string }{
		{"Play step 1", "Four programs"}, {"Play step 2", "One of them leads"}, {"Play step 3", "can be paused"},
		{"Stop the story", "The brass disc is the lock."}, {"Tell me the story", "Four programs"},
	} {
		p.Click(c.press)
		p.Sees("#lines", c.says)
	}
	p.Sees("[aria-current]", "1. Taking turns")

	// On a phone, all that the story speaks of is in view.
	p.Picture(390, 664, false)
	p.Until(`[...document.querySelectorAll(".worker, #book li:nth-child(-n+3), #lines, #stop")].map((e) => e.getBoundingClientRect())
		.every((r) => r.height > 0 && r.top >= 0 && r.bottom <= innerHeight && r.right <= innerWidth)`)
	p.Click("Stop the story")
	p.Sees("#play", "Tell me the story")
	p.Until(`!document.querySelector("[aria-current]")`)

	// On a narrow page no button moves away while the lock goes from one to the next.
	p.Picture(600, 800, false)
	p.Until(`document.querySelector("#hosts .holds") && new Set([...document.querySelectorAll("#hosts > li")].map((e) => e.offsetHeight)).size === 1`)
	p.Until(`document.querySelector("#hosts .holds") && new Set([...document.querySelectorAll(".worker button")].map((e) => e.offsetTop - e.closest("li").offsetTop)).size === 1`)

	p.Click("Kill n3")
	end()
	demo.board.Report("Ben", Waits, 0)
	p.Sees(host("3")+" .worker", "waits for its agent")

	// The page has not heard yet from the cluster that the lock has moved, but from the new holder.
	demo.board.Change(func(s *State) { s.Lock = Lock{"Ben", 1000} })
	demo.board.Report("Ben", Holds, 1000)
	demo.board.Report("Ann", Holds, 1001)
	p.Sees(host("3")+" .worker", "has lost it")
	p.Sees(host("1")+" .worker", "holds the lock")

	// A paused waiter gets the lock.
	demo.board.Report("Ann", Waits, 0)
	demo.board.Change(func(s *State) { s.Lock, s.Worker("Ann").Condition = Lock{"Ann", 1002}, Paused })
	p.Sees(host("1")+" .worker", "paused; has the lock")

	// From here on, no press gets an answer. The second click of a double click is no press.
	var presses int
	p.Read(`{
		let presses = 0;
		window.fetch = async () => { presses++; throw new TypeError("Failed to fetch"); };
		for (const detail of [1, 2]) document.querySelector("#play").dispatchEvent(new MouseEvent("click", { detail }));
		presses;
	}`, &presses)
	if presses != 1 {
		t.Errorf("a double click made %d presses", presses)
	}
	p.Sees("#trouble", "does not answer")
	p.Click("Kill n1")
	p.Sees("#trouble", "does not answer")
	p.Sees("#leader", "last known state")
	demo.board.Tell("the demo answers again")
	p.Sees("#leader", "leads")
	p.Until(`document.querySelector("#trouble").hidden`)
}
