package show

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func serve(t *testing.T) (*Server, *cluster, chan bool) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	demo, opened := newCluster(), make(chan bool, 10)
	story := NewStory(demo.board, demo.do)
	s := Serve(l, demo.board, story, demo.do, func() { opened <- true })
	t.Cleanup(func() {
		story.Stop()
		s.Close()
		http.DefaultClient.CloseIdleConnections()
	})
	return s, demo, opened
}

func ask(t *testing.T, method, url, body string, header ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		if header[i] == "Host" {
			r.Host = header[i+1]
		}
		r.Header.Set(header[i], header[i+1])
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = answer.Body.Close() })
	return answer
}

func TestOnlyTheLinkOpensThePage(t *testing.T) {
	s, demo, _ := serve(t)
	link := s.Link()
	root := link[:strings.LastIndex(strings.TrimSuffix(link, "/"), "/")+1]
	const kill = `{"do":"kill","name":"n1"}`
	for _, c := range []struct {
		name, method, url, body string
		want                    int
		header                  []string
	}{
		{"the page", "GET", link, "", 200, nil},
		{"without the secret", "GET", root, "", 403, nil},
		{"with another secret", "GET", root + "AAAA/", "", 403, nil},
		{"its state, without the secret", "GET", root + "state", "", 403, nil},
		{"from a host name that was given a loopback address", "GET", link, "", 403, []string{"Host", "evil.example"}},
		{"an order from another site", "POST", link + "do", kill, 403, []string{"Origin", "http://evil.example", "Content-Type", "application/json"}},
		{"an order as a form", "POST", link + "do", kill, 415, []string{"Content-Type", "text/plain"}},
		{"an order without the secret", "POST", root + "do", kill, 403, []string{"Content-Type", "application/json"}},
		{"an unknown field", "POST", link + "do", `{"do":"kill","who":"n1"}`, 400, []string{"Content-Type", "application/json"}},
		{"an unknown step", "POST", link + "story", `{"step":9}`, 400, []string{"Content-Type", "application/json"}},
		{"nothing there", "GET", link + "nothing", "", 404, nil},
		{"another method", "PUT", link + "do", kill, 405, nil},
	} {
		if got := ask(t, c.method, c.url, c.body, c.header...).StatusCode; got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
	if len(demo.did) != 0 {
		t.Errorf("did %q", demo.did)
	}
	origin := strings.TrimSuffix(root, "/")
	if got := ask(t, "POST", link+"do", kill, "Origin", origin, "Content-Type", "application/json").StatusCode; got != 204 || len(demo.did) != 1 {
		t.Errorf("an order from the page itself: %d, did %q", got, demo.did)
	}
}

// The page must have all files that it names, and must name none of another site.
func TestPageIsComplete(t *testing.T) {
	s, _, _ := serve(t)
	answer := ask(t, "GET", s.Link(), "")
	if rules := answer.Header.Get("Content-Security-Policy"); !strings.HasPrefix(rules, "default-src 'none'") {
		t.Errorf("rules %q", rules)
	}
	text := new(strings.Builder)
	if _, err := bufio.NewReader(answer.Body).WriteTo(text); err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile(`(?:src|href)="([^"#]+)"`).FindAllStringSubmatch(text.String(), -1)
	if len(named) < 4 {
		t.Errorf("the page names %q", named)
	}
	for _, name := range named {
		file := ask(t, "GET", s.Link()+name[1], "")
		if file.StatusCode != 200 || strings.Contains(name[1], "/") {
			t.Errorf("%s: %s", name[1], file.Status)
		}
		if again := ask(t, "GET", s.Link()+name[1], "", "If-None-Match", file.Header.Get("ETag")); again.StatusCode != 304 {
			t.Errorf("%s again: %s", name[1], again.Status)
		}
	}
}

func TestStateIsSentAfterEachChange(t *testing.T) {
	s, demo, opened := serve(t)
	lines := bufio.NewScanner(ask(t, "GET", s.Link()+"state", "").Body)
	next := func() (state State) {
		t.Helper()
		for lines.Scan() {
			if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(text), &state); err != nil {
					t.Fatal(err)
				}
				return state
			}
		}
		t.Fatal("the stream has ended:", lines.Err())
		return state
	}
	if got := next(); got.Leader != "n1" || len(got.Agents) != 3 {
		t.Errorf("%+v", got)
	}
	if !<-opened {
		t.Error("not opened")
	}
	demo.board.Tell("<b>something</b>")
	if got := next(); got.News[0].Text != "<b>something</b>" {
		t.Errorf("%+v", got.News)
	}
	if err := demo.do(context.Background(), Order{Kill, "n1"}); err != nil {
		t.Fatal(err)
	}
	if got := next(); got.Leader != "" || got.Agents[0].Condition != Dead {
		t.Errorf("%+v", got)
	}
}

func TestTheLinkWorksWithoutItsLastSlash(t *testing.T) {
	s, _, _ := serve(t)
	if got := ask(t, "GET", strings.TrimSuffix(s.Link(), "/"), "").Request.URL.String(); got != s.Link() {
		t.Errorf("the page is at %s, want %s", got, s.Link())
	}
}

func TestNoFaultWhileTheStoryPlays(t *testing.T) {
	s, demo, _ := serve(t)
	post := func(to, body string) int {
		return ask(t, "POST", s.Link()+to, body, "Content-Type", "application/json").StatusCode
	}
	post("story", `{"step":1}`)
	if err := demo.board.Await(t.Context(), func(s *State) bool { return s.Story.Playing }); err != nil {
		t.Fatal(err)
	}
	const pause = `{"do":"pause","name":"Ben"}`
	if got := post("do", pause); got != http.StatusConflict {
		t.Errorf("while it plays: %d", got)
	}
	post("story", `{"stop":true}`)
	if got := post("do", pause); got != http.StatusNoContent || len(demo.did) != 1 {
		t.Errorf("afterwards: %d, did %q", got, demo.did)
	}
}
