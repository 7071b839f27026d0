// Package browser opens web pages in a real Chromium, for tests. It clicks, types and reads as a
// person does. It needs no driver: Chromium takes commands on a pipe (the DevTools protocol).
//
// A Page has one goroutine, which reads what Chromium sends. It ends with the test.
package browser

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/child"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// waitTimeout is how long a page may take to show what a test waits for.
const waitTimeout = 30 * time.Second

// Page is a page in a browser of its own. Its methods fail the test if something does not work.
type Page struct {
	t    testing.TB
	send *os.File
	tab  string // the id of the DevTools session

	mu      sync.Mutex // guards the rest
	last    int        // number of the last command
	answers map[int]chan answer
	wrong   []string // errors of scripts, and files that could not be loaded
}

type answer struct {
	Result json.RawMessage
	Error  *struct{ Message string }
}

// Needed moves the test to the second tier, and leaves it out if this host has no Chromium.
func Needed(t testing.TB) {
	t.Helper()
	needs.Long(t)
	needs.Programs(t, "chromium")
}

// Open starts Chromium with an empty profile, and opens a page. When the test ends, it fails if a
// script of the page has failed.
func Open(t testing.TB, address string) *Page {
	t.Helper()
	dir, err := os.MkdirTemp("", "browser")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	cmd := exec.Command("chromium", "--headless", "--remote-debugging-pipe", "--user-data-dir="+dir,
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic", "--no-first-run",
		"--disable-gpu", "--disable-dev-shm-usage", "--log-level=3", "--window-size=1280,900")
	if os.Getuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // Chromium refuses to start otherwise
	}
	nobody := "unix:path=" + dir + "/bus" // Chromium looks for the host's D-Bus otherwise
	cmd.Env = append(os.Environ(), "HOME="+dir, "DBUS_SYSTEM_BUS_ADDRESS="+nobody, "DBUS_SESSION_BUS_ADDRESS="+nobody)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log // Wait then returns when all of its processes have ended
	commands, send, err := os.Pipe()
	must(t, err)
	receive, events, err := os.Pipe()
	must(t, err)
	cmd.ExtraFiles = []*os.File{commands, events}
	err = child.Start(cmd)
	_, _ = commands.Close(), events.Close()
	must(t, err)
	p := &Page{t: t, send: send, answers: map[int]chan answer{}}
	var reading sync.WaitGroup
	reading.Go(func() { p.read(receive) })
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		reading.Wait()
		_, _ = send.Close(), receive.Close()
		if t.Failed() {
			t.Logf("chromium: %s", &log)
		}
		if p.wrong != nil {
			t.Errorf("the page reported %q", p.wrong)
		}
	})
	var made struct{ TargetID, SessionID string }
	p.do("Target.createTarget", fields{"url": "about:blank"}, &made)
	p.do("Target.attachToTarget", fields{"targetId": made.TargetID, "flatten": true}, &made)
	p.tab = made.SessionID
	for _, part := range []string{"Runtime", "Log", "Page"} {
		p.do(part+".enable", fields{}, nil)
	}
	p.Visit(address)
	return p
}

// Visit leaves the page for another one, or loads it again. That is much quicker than a new browser.
func (p *Page) Visit(address string) {
	p.t.Helper()
	p.Read(`window.left = true`, new(any))
	p.do("Page.navigate", fields{"url": address}, nil)
	p.Until(`document.readyState === "complete" && !window.left`)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type fields map[string]any

// read reads messages until Chromium has ended. Each ends with a zero byte.
func (p *Page) read(from *os.File) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, waiting := range p.answers {
			close(waiting)
		}
		p.answers = nil
	}()
	for in := bufio.NewReader(from); ; {
		text, err := in.ReadBytes(0)
		if err != nil {
			return
		}
		var m struct {
			answer
			ID     int
			Method string
		}
		if err := json.Unmarshal(text[:len(text)-1], &m); err != nil {
			panic(fmt.Sprintf("chromium sent %q: %v", text, err))
		}
		p.mu.Lock()
		if waiting := p.answers[m.ID]; waiting != nil {
			waiting <- m.answer
			delete(p.answers, m.ID)
		}
		if m.Method == "Runtime.exceptionThrown" || m.Method == "Log.entryAdded" && bytes.Contains(text, []byte(`"level":"error"`)) {
			p.wrong = append(p.wrong, string(text[:len(text)-1]))
		}
		p.mu.Unlock()
	}
}

// errNavigated means that another page was loaded while a command ran.
var errNavigated = errors.New("the browser has left the page")

// do sends a command, and reads its result into a struct.
func (p *Page) do(method string, parameters fields, result any) {
	p.t.Helper()
	must(p.t, p.try(method, parameters, result))
}

// try is like do, but returns errNavigated instead of failing with it.
func (p *Page) try(method string, parameters fields, result any) error {
	p.t.Helper()
	done := make(chan answer, 1)
	p.mu.Lock()
	p.last++
	id := p.last
	if p.answers == nil {
		p.mu.Unlock()
		p.t.Fatal("chromium has ended")
	}
	p.answers[id] = done
	p.mu.Unlock()
	text, err := json.Marshal(fields{"id": id, "method": method, "params": parameters, "sessionId": p.tab})
	must(p.t, err)
	_, err = p.send.Write(append(text, 0))
	must(p.t, err)
	select {
	case a, ok := <-done:
		switch {
		case !ok:
			p.t.Fatalf("%s: chromium has ended", method)
		case a.Error != nil && strings.Contains(a.Error.Message, "target navigated"):
			return errNavigated
		case a.Error != nil:
			p.t.Fatalf("%s: %s", method, a.Error.Message)
		case result != nil:
			must(p.t, json.Unmarshal(a.Result, result))
		}
	case <-time.After(waitTimeout):
		p.t.Fatalf("%s: chromium does not answer", method)
	}
	return nil
}

// Read evaluates a JavaScript expression, and reads its value into a variable.
func (p *Page) Read(expression string, into any) {
	p.t.Helper()
	must(p.t, p.tryRead(expression, into))
}

func (p *Page) tryRead(expression string, into any) error {
	p.t.Helper()
	var a struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails json.RawMessage
	}
	if err := p.try("Runtime.evaluate", fields{"expression": expression, "returnByValue": true, "awaitPromise": true}, &a); err != nil {
		return err
	}
	if a.ExceptionDetails != nil {
		p.t.Fatalf("%s: %s", expression, a.ExceptionDetails)
	}
	if a.Result.Value != nil {
		must(p.t, json.Unmarshal(a.Result.Value, into))
	}
	return nil
}

// Until waits until an expression is true, also while a click loads another page.
func (p *Page) Until(expression string) {
	p.t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(50 * time.Millisecond) {
		var is bool
		if err := p.tryRead("Boolean("+expression+")", &is); err == nil && is {
			return
		}
		if time.Now().After(end) {
			var text string
			p.Read("document.body.innerText", &text)
			p.t.Fatalf("not within %s: %s. The page says\n%s", waitTimeout, expression, text)
		}
	}
}

// Sees waits until the page, or a part of it, shows a text. Hidden text does not count.
func (p *Page) Sees(selector, text string) {
	p.t.Helper()
	// A hidden element has its own text as innerText.
	p.Until(fmt.Sprintf("[document.querySelector(%q)].some((e) => e?.checkVisibility() && e.innerText.includes(%q))", selector, text))
}

// Click clicks the button whose name for a screen reader begins with a text. The button must be
// where a person can hit it.
func (p *Page) Click(name string) {
	p.t.Helper()
	p.click(name, fmt.Sprintf(`[...document.querySelectorAll("button")].find((b) => (b.ariaLabel ?? b.textContent).startsWith(%q) && b.checkVisibility())`, name))
}

// ClickOn is like Click for the first element that a CSS selector matches.
func (p *Page) ClickOn(selector string) {
	p.t.Helper()
	p.click(selector, fmt.Sprintf("document.querySelector(%q)", selector))
}

// click clicks the element that the expression find returns.
func (p *Page) click(name, find string) {
	p.t.Helper()
	p.Until(find)
	var at struct {
		X, Y float64
		Hit  bool
	}
	p.Read(fmt.Sprintf(`(() => {
		const button = %s;
		button.scrollIntoView({ block: "center", behavior: "instant" });
		const r = button.getClientRects()[0];
		const [x, y] = [r.x + r.width / 2, r.y + r.height / 2];
		return { x, y, hit: button.contains(document.elementFromPoint(x, y)) };
	})()`, find), &at)
	if !at.Hit {
		p.t.Fatalf("something covers the button %q", name)
	}
	for _, what := range []string{"mousePressed", "mouseReleased"} {
		p.do("Input.dispatchMouseEvent", fields{"type": what, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1}, nil)
	}
}

// Press presses a key, such as "Tab", "Enter" or "a".
func (p *Page) Press(key string) {
	p.t.Helper()
	event := fields{"key": key, "code": key}
	switch code, special := map[string]int{"Tab": 9, "Enter": 13, "End": 35, "PageDown": 34}[key]; {
	case key == "Enter":
		event["text"] = "\r"
		fallthrough
	case special:
		event["windowsVirtualKeyCode"] = code
	default:
		event["text"] = key
	}
	for _, what := range []string{"keyDown", "keyUp"} {
		event["type"] = what
		p.do("Input.dispatchKeyEvent", event, nil)
	}
}

// Type types a text into the element that has the focus.
func (p *Page) Type(text string) {
	p.t.Helper()
	for _, key := range strings.Split(text, "") {
		p.Press(key)
	}
}

// Resize sets the size of the window. A narrow one is that of a phone.
func (p *Page) Resize(width, height int) {
	p.t.Helper()
	p.do("Emulation.setDeviceMetricsOverride", fields{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
}

// Picture returns a picture of what a person sees, as PNG.
func (p *Page) Picture(width, height int, dark bool) []byte {
	p.t.Helper()
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	p.do("Emulation.setEmulatedMedia", fields{"features": []fields{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
	p.Resize(width, height)
	p.Read(`new Promise((done) => setTimeout(done, 1000))`, new(any)) // let animations finish
	var shot struct{ Data []byte }
	p.do("Page.captureScreenshot", fields{"format": "png"}, &shot)
	return shot.Data
}
