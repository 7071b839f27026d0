package httpapi

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// The page is complete, and there is one only over TCP, where a browser can ask for it.
func TestPage(t *testing.T) {
	c := config(&fake{})
	c.TCP, c.Latency = true, func() []Minute { return nil }
	local := func(r *http.Request) { r.Host = "127.0.0.1:7951" }
	page := ask(c, http.MethodGet, "/", "", local)
	if page.Code != http.StatusOK || !strings.HasPrefix(page.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Fatalf("%d %v", page.Code, page.Header())
	}
	named := regexp.MustCompile(`(?:src|href)="([^"#]+)"`).FindAllStringSubmatch(page.Body.String(), -1)
	for _, from := range []string{"agent.js", "locks.js", "waits.js", "speed.js"} {
		code := ask(c, http.MethodGet, "/page/"+from, "", local).Body.String()
		for _, m := range regexp.MustCompile(`from '\./([^']+)'`).FindAllStringSubmatch(code, -1) {
			named = append(named, []string{"", "page/" + m[1]})
		}
	}
	if len(named) < 8 {
		t.Errorf("it names %q", named)
	}
	for _, name := range named {
		if w := ask(c, http.MethodGet, "/"+name[1], "", local); w.Code != http.StatusOK || w.Body.Len() == 0 {
			t.Errorf("%s: %d", name[1], w.Code)
		}
	}
	if w := ask(c, http.MethodGet, "/", "", func(r *http.Request) { r.Host = "evil.example" }); w.Code != http.StatusForbidden {
		t.Errorf("by the name of another host: %d", w.Code)
	}
	if w := ask(c, http.MethodPost, "/", "", local); w.Code != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d", w.Code)
	}
	c.TCP = false
	if w := ask(c, http.MethodGet, "/", "", nil); w.Code != http.StatusNotFound {
		t.Errorf("on the Unix socket: %d", w.Code)
	}
}

func TestPageData(t *testing.T) {
	// Without a quorum, the agent may still name a leader that is gone.
	c := config(&fake{answer: &api.StatusResponse{Agent: "a", ClusterId: "c", LeaderName: "b", Nodes: agents(1, 0)}})
	c.TCP, c.Latency = true, func() []Minute { return []Minute{} }
	got := ask(c, http.MethodGet, "/page/cluster", "", func(r *http.Request) { r.Host = "127.0.0.1:7951" }).Body.String()
	if !strings.HasPrefix(got, `{"agent":"a","leader":"","health":"down"`) || !strings.Contains(got, `"nodes":[{"name":"a","role":"voter","alive":true,"zone":""}`) {
		t.Errorf("cluster\n%s", got)
	}
}

// The page's history says that it is cut off, invents no time, and hides no error.
func TestPageHistory(t *testing.T) {
	get := func(f *fake) *httptest.ResponseRecorder {
		c := config(f)
		c.TCP, c.Latency = true, func() []Minute { return nil }
		return ask(c, http.MethodGet, "/page/history?up_to=7-1", "", func(r *http.Request) { r.Host = "127.0.0.1:7951" })
	}
	many := slices.Repeat([]*api.Change{taken("a", 1, 1)}, pastMax+1)
	got := get(&fake{stream: []*api.WatchResponse{{Changes: many}}}).Body.String()
	if !strings.Contains(got, `"full":true`) || strings.Count(got, `"key"`) != pastMax || strings.Contains(got, `"time"`) {
		t.Errorf("too many changes without times: %s", got)
	}
	mustJSON(t, get(&fake{stream: []*api.WatchResponse{{Missed: true}, {Changes: many}}}), `{"since":"2030-01-02T12:00:00Z","changes":[]}`)
	c := config(&fake{stream: []*api.WatchResponse{{Changes: append(many, taken("ab", 2, 2))}}})
	c.TCP, c.Latency = true, func() []Minute { return nil }
	got = ask(c, http.MethodGet, "/page/history?up_to=7-1&lock=a", "", func(r *http.Request) { r.Host = "127.0.0.1:7951" }).Body.String()
	if strings.Count(got, `"key":"a"`) != len(many) || strings.Contains(got, `"key":"ab"`) {
		t.Errorf("the changes of one lock: %s", got)
	}
	if p := told(t, get(&fake{err: local(codes.Unavailable, api.Reason_REASON_NO_QUORUM, "no quorum")})); p.Reason != "NO_QUORUM" {
		t.Errorf("during an outage: %+v", p)
	}
}

// "All is well" does not hide that the status has warnings.
func TestPageMentionsWarnings(t *testing.T) {
	st := &api.StatusResponse{ClusterId: "c", HasQuorum: true, QuorumSize: 1, Reach: api.Reason_REASON_OK, Nodes: agents(1, 0), Warnings: []string{"a risk"}}
	c := config(&fake{answer: st})
	c.TCP, c.Latency = true, func() []Minute { return nil }
	got := ask(c, http.MethodGet, "/page/cluster", "", func(r *http.Request) { r.Host = "127.0.0.1:7951" }).Body.String()
	if !strings.Contains(got, "All is well.") || !strings.Contains(got, "raftlock status has warnings.") {
		t.Errorf("cluster\n%s", got)
	}
}
