package clients

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// With these edits, a handler prints "pausing" at the point that PAUSE names, and waits for a file of that name.
var (
	goPauses = []string{
		"\ttx, err := db.BeginTx", "\tpause(\"before\")\n\ttx, err := db.BeginTx",
		"\treturn true, tx.Commit()", "\tpause(\"inside\")\n\treturn true, tx.Commit()",
		"sold, err = order(", `defer pause("after"); sold, err = order(`,
		`"127.0.0.1:8000"`, `os.Getenv("ADDRESS")`,
		`"log"`, `"log"; "os"`,
		"func main() {", `func pause(point string) {
	for _, err := os.Stat(point); err != nil && os.Getenv("PAUSE") == point; _, err = os.Stat(point) {
		log.Print("pausing")
		time.Sleep(100 * time.Millisecond)
	}
}
func main() {`,
	}
	pythonPauses = []string{
		"held.token]", `(held.token, pause("before"))[0]]`,
		"sold = sell(db, item, key)", `sold = sell(db, item, key); pause("inside"); stack.callback(pause, "after")`,
		"as held, ", "as held, contextlib.ExitStack() as stack, ",
		"import flask\n", `import contextlib, flask, os, time
def pause(point):
    while os.getenv("PAUSE") == point and not os.path.exists(point):
        print("pausing")
        time.sleep(0.1)
`,
	}
)

// A shop is a running copy of a guide's request handler.
type shop struct {
	program
	address string
}

// order returns the status and text of the answer.
func (s shop) order(item int, key string) string {
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, fmt.Sprintf("http://%s/items/%d/orders", s.address, item), nil)
	if err != nil {
		return err.Error()
	}
	request.Header.Set("Idempotency-Key", key)
	answer, err := (&http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = answer.Body.Close() }()
	text, _ := io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(text))
}

// send begins an order. The function that it returns waits for the answer, and checks its status.
func (s shop) send(item int, key string) (gets func(status int)) {
	answer := make(chan string, 1)
	go func() { answer <- s.order(item, key) }()
	return func(status int) {
		s.t.Helper()
		if got := <-answer; !strings.HasPrefix(got, fmt.Sprint(status, " ")) {
			s.t.Fatalf("the order %q of item %d got %q, want %d:\n%s", key, item, got, status, s.Log())
		}
	}
}

// handleRequests stops three copies of the handler until their locks are lost: before, inside and after
// the transaction. Meanwhile another copy sells the same items. Each order must count once.
func handleRequests(r reader, s section) {
	r.terminal(s.code("sh")).exits(0)
	source, consoles := s.code("(?:go|python)"), s.all(block("console"))
	for i := 0; i < len(r.pauses); i += 2 {
		if strings.Count(source, r.pauses[i]) != 1 {
			r.t.Fatalf("the handler must have %q once:\n%s", r.pauses[i], source)
		}
	}
	r.write(s.find("Save this as `(.*?)`"), strings.NewReplacer(r.pauses...).Replace(source))
	prepare, serve, _ := strings.Cut(strings.ReplaceAll(consoles[0], "$ ", ""), "\n")
	r.terminal(prepare).exits(0)
	start := func(env string) shop {
		host := devagent.OwnAddress()
		address := host + ":7955"
		p := r.terminal(fmt.Sprintf("ADDRESS=%s %s exec %s", address, env, strings.NewReplacer("127.0.0.1", host, "8000", "7955").Replace(serve)))
		p.await("its port", func() bool {
			conn, err := net.Dial("tcp", address)
			return err == nil && conn.Close() == nil
		})
		return shop{p, address}
	}
	has := func(item, stock, orders int) {
		r.t.Helper()
		query := fmt.Sprintf("SELECT stock, (SELECT count(*) FROM orders WHERE item = id) FROM items WHERE id = %d", item)
		r.terminal(`psql --no-psqlrc -At -c "`+query+`"`).exits(0, fmt.Sprintf(`\A%d\|%d\n\z`, stock, orders))
	}

	other := start("")
	curl, answer, _ := strings.Cut(strings.TrimPrefix(consoles[1], "$ "), "\n")
	for range 2 {
		r.terminal("no_proxy='*' "+strings.Replace(curl, "127.0.0.1:8000", other.address, 1)).exits(0, answer)
	}
	has(1, 9, 1)
	other.send(1, "")(http.StatusBadRequest)
	r.terminal(`psql -c "UPDATE items SET stock = 0"`).exits(1, `raftlock_fence\('item-1'`)
	r.terminal(`psql -c "DELETE FROM orders"`).exits(1, `raftlock_fence\('item-1'`)
	r.terminal(`psql -c "INSERT INTO items VALUES (2, 2), (3, 2), (4, 2)"`).exits(0)

	pauses := []struct {
		point           string
		item, committed int
		shop            shop
		gets            func(int)
	}{{point: "before", item: 2}, {point: "inside", item: 3}, {point: "after", item: 4, committed: 1}}
	for i := range pauses {
		p := &pauses[i]
		p.shop = start("PAUSE=" + p.point)
		p.gets = p.shop.send(p.item, "paused")
		p.shop.prints("pausing")
		p.shop.Signal(syscall.SIGSTOP)
	}
	r.hold("item-1")
	busy := other.send(1, "busy")
	start("RAFTLOCK_SOCKET=$PWD/no-agent").send(1, "no agent")(http.StatusServiceUnavailable)
	busy(http.StatusConflict)
	has(1, 9, 1)

	for _, p := range pauses {
		other.await("an order during the pause "+p.point, func() bool { return other.order(p.item, "other") == "200 "+answer })
		r.write(p.point, "")
		p.shop.Signal(syscall.SIGCONT)
		p.gets(http.StatusServiceUnavailable)
		has(p.item, 1-p.committed, 1+p.committed)
		p.shop.send(p.item, "paused")(http.StatusOK)
		other.send(p.item, "one too many")(http.StatusUnprocessableEntity)
		has(p.item, 0, 2)
	}
}
