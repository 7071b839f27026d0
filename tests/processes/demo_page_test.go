package processes

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
)

// A demoPage does what a browser does with the page of a demo. Its exported fields are the state
// that it has read last.
type demoPage struct {
	Leader string
	Lock   struct {
		Worker string
		Token  uint64
	}
	Book  []demoEntry
	Story struct {
		Step    int
		Playing bool
		Line    string
	}

	t      testing.TB
	link   string
	client *http.Client
	states *bufio.Scanner
}

// A demoEntry is a write to the demo's logbook.
type demoEntry struct {
	Worker                 string
	Number, Token, Highest uint64
	Refused                bool
}

// openPage opens the page, which starts the workers.
func (d *demo) openPage() *demoPage {
	d.t.Helper()
	p := &demoPage{t: d.t}
	until(d.t, formTime, "the demo tells of its page", func() error {
		text, err := os.ReadFile(d.log)
		if p.link = regexp.MustCompile(`http://127\.0\.0\.1:\d+/\w+/`).FindString(string(text)); err == nil && p.link == "" {
			err = fmt.Errorf("it says %q", text)
		}
		return err
	})
	p.client = &http.Client{Timeout: 3 * formTime, Transport: &http.Transport{
		DisableKeepAlives: true,
	}}
	states, err := p.client.Get(p.link + "state")
	must(d.t, err)
	d.t.Cleanup(func() { _ = states.Body.Close() })
	p.states = bufio.NewScanner(states.Body)
	p.states.Buffer(nil, 1<<20)
	return p
}

// until reads states until seen returns true.
func (p *demoPage) until(what string, seen func() bool) {
	p.t.Helper()
	for !seen() {
		if !p.states.Scan() {
			p.t.Fatalf("%s: the page's stream has ended: %v; the lock is %+v, the logbook %+v, the story %+v",
				what, p.states.Err(), p.Lock, p.Book, p.Story)
		}
		if data, ok := strings.CutPrefix(p.states.Text(), "data: "); ok {
			must(p.t, json.Unmarshal([]byte(data), p))
		}
	}
}

// do presses a button of an agent or a worker.
func (p *demoPage) do(action, name string) {
	p.t.Helper()
	p.post("do", fmt.Sprintf(`{"do":%q,"name":%q}`, action, name))
}

func (p *demoPage) post(path, body string) {
	p.t.Helper()
	answer, err := p.client.Post(p.link+path, "application/json", strings.NewReader(body))
	must(p.t, err)
	_ = answer.Body.Close()
	if answer.StatusCode != http.StatusNoContent {
		p.t.Fatalf("%s: %s", body, answer.Status)
	}
}
