package httpguard_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
	"github.com/raftlock/raftlock/sdk/go/internal/reused"
)

func TestHandler(t *testing.T) {
	g := guard.InMemory()
	written := ""
	mux := http.NewServeMux()
	mux.Handle("PUT /{name}", httpguard.Handler(g, func(r *http.Request) string { return r.PathValue("name") },
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			text, _ := io.ReadAll(r.Body)
			written = string(text)
			w.WriteHeader(http.StatusCreated)
		})))
	send := func(path, text string, tokens ...string) int {
		t.Helper()
		r := httptest.NewRequest(http.MethodPut, path, strings.NewReader(text))
		for _, token := range tokens {
			r.Header.Add(httpguard.Header, token)
		}
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		return w.Code
	}
	for _, c := range []struct {
		text, path string
		tokens     []string
		want       int
	}{
		{"first", "/a", []string{"7"}, 201},
		{"again", "/a", []string{"7"}, 201},
		{"newer", "/a", []string{"9"}, 201},
		{"late", "/a", []string{"7"}, 412},
		{"other resource", "/b", []string{"7"}, 201},
		{"none", "/a", nil, 428},
		{"zero", "/a", []string{"0"}, 400},
		{"word", "/a", []string{"ten"}, 400},
		{"negative", "/a", []string{"-9"}, 400},
		{"two", "/a", []string{"9", "10"}, 400},
		{"joined", "/a", []string{"9, 10"}, 400},
		{"too large", "/a", []string{"18446744073709551616"}, 400},
		{"long name", "/" + strings.Repeat("a", 1025), []string{"9"}, 400},
	} {
		written = ""
		if got := send(c.path, c.text, c.tokens...); got != c.want {
			t.Errorf("%s: %d, want %d", c.text, got, c.want)
		}
		if reached := written == c.text; reached != (c.want == 201) {
			t.Errorf("%s: the handler was reached: %v", c.text, reached)
		}
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	if got := send("/a", "closed", "11"); got != 503 {
		t.Errorf("with a closed guard: %d", got)
	}
}

// The client whose lock was lost sends its write late, and is refused.
func Example() {
	tokens := guard.InMemory() // a service uses guard.Open, which remembers the tokens after a restart
	write := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		fmt.Printf("the report is now %q\n", text)
	})
	server := httptest.NewServer(httpguard.Handler(tokens, httpguard.Always("nightly-report"), write))
	defer server.Close()

	put := func(text string, token uint64) {
		r, err := http.NewRequest(http.MethodPut, server.URL, strings.NewReader(text))
		if err != nil {
			panic(err)
		}
		httpguard.SetToken(r.Header, token) // from lock.Token()
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			panic(err)
		}
		fmt.Println(answer.Status)
		_ = answer.Body.Close()
	}
	put("by the second holder", 34)
	put("by the first holder, late", 33)
	// Output:
	// the report is now "by the second holder"
	// 200 OK
	// 412 Precondition Failed
}

func TestAlwaysCopiesTheName(t *testing.T) {
	var m reused.Memory
	resource := httpguard.Always(m.String("order"))
	m.Overwrite()
	if got := resource(nil); got != "order" {
		t.Errorf("the resource is %q", got)
	}
}
