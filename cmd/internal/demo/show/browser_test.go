package show

import (
	"fmt"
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
	p.Sees("#leader", "Nobody gets the lock: two of the three voters must work, and none do. Bring two back.")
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
	p.Until(`!document.querySelector("#hosts button:enabled")`)

	// On a phone, all that the story speaks of is in view.
	p.Resize(390, 664)
	p.Until(`[...document.querySelectorAll(".worker, #book li:nth-child(-n+3), #lines, #stop")].map((e) => e.getBoundingClientRect())
		.every((r) => r.height > 0 && r.top >= 0 && r.bottom <= innerHeight && r.right <= innerWidth)`)
	p.Click("Stop the story")
	p.Sees("#play", "Tell me the story")
	p.Until(`!document.querySelector("[aria-current]")`)

	// On a narrow page no button moves away while the lock goes from one to the next.
	p.Resize(600, 800)
	p.Until(`document.querySelector("#hosts .holds") && new Set([...document.querySelectorAll("#hosts > li")].map((e) => e.offsetHeight)).size === 1`)
	p.Until(`document.querySelector("#hosts .holds") && new Set([...document.querySelectorAll(".worker button")].map((e) => e.offsetTop - e.closest("li").offsetTop)).size === 1`)

	p.Click("Kill n3")
	end()
	demo.board.Report("Ben", Waits, 0)
	demo.board.Observe(Lock{}, nil)
	p.Sees(host("3")+" .worker", "waits for its agent")
	demo.board.Observe(Lock{"Ben", 999}, nil)
	p.Sees(host("3")+" .worker", "no agent; has the lock")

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

	// It has not shown its token to the logbook, which therefore accepts a late write.
	demo.board.Write(Entry{Number: 99, Worker: "Ben", Token: 1000, Highest: 1000})
	p.Sees("#book", "entry 99: late, but accepted, because")

	// Voters that run cannot be brought back.
	silent := []Agent{{"n1", true, Starting}, {"n2", true, Starting}, {"n3", true, Up}}
	demo.board.Update(silent, "", "")
	p.Sees("#leader", "too few of them answer")
	demo.board.Update(silent, "", "The host is too busy.")
	p.Sees("#leader", "The host is too busy.")
	demo.board.Update([]Agent{{"n1", true, Up}, {"n2", true, Up}, {"n3", true, Dead}}, "n1", "")

	nothingOverlaps(t, p, s.Link(), demo.board)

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

// overlaps is a script that lists the texts that are not whole on the page, or that something covers.
// What is scrolled out of a list does not count.
const overlaps = `(() => {
	const boxes = [...document.querySelectorAll("h1, h2, #lines p, button, .name, .role, .doing, .sign, .token, #book li > :not(.token)")]
		.filter((e) => e.checkVisibility()).map((e) => {
			const r = e.getBoundingClientRect();
			const list = e.closest("#hosts, .book");
			const clips = list && getComputedStyle(list).overflowY !== "visible";
			return { e, left: r.left, right: r.right, top: r.top, bottom: clips ? Math.min(r.bottom, list.getBoundingClientRect().bottom) : r.bottom };
		});
	const meet = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 2 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 2;
	return boxes.filter((a) => a.left < 0 || a.right > document.documentElement.clientWidth || a.e.scrollWidth > a.e.clientWidth + 1
		|| boxes.some((b) => a !== b && meet(a, b))).map((a) => a.e.outerHTML);
})()`

// nothingOverlaps shows clusters of several sizes, with long tokens, and then the board as it was.
func nothingOverlaps(t *testing.T, p *browser.Page, link string, board *Board) {
	const token uint64 = 3773703183663105
	var before State
	board.look(func(s *State) { before = *s })
	show := func(state State) {
		board.Change(func(s *State) { *s = state })
		p.Visit(link) // the page expects the same hosts in each state
		p.Sees("#hosts", "n1")
	}
	defer show(before)
	for _, agents := range []int{1, 2, 20} {
		state := State{Leader: "n1", Lock: Lock{"Ann", token}, News: []News{}, Story: Telling{Steps: titles(), Line: failure},
			Book: []Entry{{Worker: "Ben", Token: token - 1, Highest: token, Refused: true}, {Worker: "Cho", Token: token - 2, Late: true}}}
		for i := range agents {
			state.Agents = append(state.Agents, Agent{fmt.Sprint("n", i+1), i == 0, Up})
		}
		for i, name := range []string{"Ann", "Ben", "Cho", "Dia"} {
			state.Workers = append(state.Workers,
				Worker{Name: name, Language: "Python", Agent: state.Agents[min(i, agents-1)].Name, Doing: Holds, Token: token - uint64(i), Condition: Up})
		}
		show(state)
		for _, playing := range []bool{false, true} {
			board.Change(func(s *State) { s.Story.Playing = playing })
			p.Until(fmt.Sprintf(`document.body.matches(".playing") === %t`, playing))
			for _, width := range []int{320, 390, 1280} {
				p.Resize(width, 700)
				p.Sees(".holds .token", fmt.Sprint(token))
				p.Sees("#book .token", fmt.Sprint(token-1))
				var wrong []string
				if p.Read(overlaps, &wrong); len(wrong) > 0 {
					t.Errorf("%d agents at %d px, playing is %t: %q", agents, width, playing, wrong[:min(len(wrong), 6)])
				}
			}
		}
	}
}
