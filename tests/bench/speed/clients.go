package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	python      = ".bin/python/bin/python"
	scriptBatch = 20
	// compilerWarmUp is how many batches Node.js and Java run before each measurement, so that most of their code is compiled.
	compilerWarmUp = 50
)

// script measures the program of another language. Before each measurement, it runs warmUp batches.
//
// The program holds as many locks as its last argument says. Then it reads lines: for "lock" it takes and releases a lock
// 20 times, for "wait" two clients contend for a lock, 10 times each, and for "lead" it begins and ends 20 terms.
// It answers each line with an empty one.
func script(warmUp int, path string, args ...string) func(*trial) {
	return func(t *trial) {
		if !t.agent(nil) {
			return
		}
		ask := t.startScript(path, append(args, strconv.Itoa(t.Size))...)
		for _, row := range [][2]string{{"lock", "lock and release"}, {"wait", "lock among 2 contenders"}, {"lead", "term of a leader"}} {
			batch := func() error { _, err := ask(row[0] + "\n"); return err }
			t.OK(load.Times(warmUp, batch))
			t.Repeat(row[1], scriptBatch, batch)
		}
		if held, err := t.App.List(t.Ctx, "held/"); t.OK(err) && held != t.Size {
			t.OK(fmt.Errorf("the program holds %d locks, want %d", held, t.Size))
		}
	}
}

// pythonHelpers measures a part of clients/helpers.py, which gets a file with the names of its resources or locks. Its first
// line has its rows, separated by tabs. For each row that it reads, it does that work 20 times, and answers with an empty line.
func (t *trial) pythonHelpers(part string) {
	ask := t.startScript(python, "-B", "tests/bench/speed/clients/helpers.py", part, t.write("names", strings.Join(t.Names(), "\n")))
	rows, err := ask("")
	t.OK(err)
	for row := range strings.SplitSeq(strings.TrimSpace(rows), "\t") {
		t.Repeat(row, scriptBatch, func() error { _, err := ask(row + "\n"); return err })
	}
}

// startScript starts a program as the trial's client. ask writes to it, and returns its next line.
func (t *trial) startScript(path string, args ...string) (ask func(string) (string, error)) {
	p, err := t.all.start("client", startOptions{path: path, args: args, env: []string{"RAFTLOCK_SOCKET=" + t.Server}, connected: true})
	if !t.OK(err) {
		return func(string) (string, error) { return "", err }
	}
	t.Client = p.cmd.Process.Pid
	answers := bufio.NewReader(p.stdout)
	return func(text string) (string, error) {
		if _, err := io.WriteString(p.stdin, text); err != nil {
			return "", err
		}
		return answers.ReadString('\n')
	}
}

// jsonClient measures JSON over HTTP, beside the held locks.
func jsonClient(t *trial) {
	web := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", t.Server)
	}}}
	defer web.CloseIdleConnections()
	post := func(path, body string) ([]byte, error) {
		return load.Body(web.Post("http://localhost/locks/"+path, "application/json", strings.NewReader(body)))
	}
	lock := func() error {
		var answer struct{ Lock struct{ Version uint64 } }
		text, err := post("acquire", `{"key":"json","ttl":"30s","wait":"1m"}`)
		if err = cmp.Or(err, json.Unmarshal(text, &answer)); err == nil {
			_, err = post("release", fmt.Sprintf(`{"key":"json","version":%d}`, answer.Lock.Version))
		}
		return err
	}
	t.Repeat("JSON's lock and release", 1, lock)
	t.Repeat("JSON's lock among 2 contenders", scriptBatch, func() error {
		return load.Each(2, func(int) error { return load.Times(scriptBatch/2, lock) })
	})
	t.Listing("JSON's list, for each lock", t.Size, t.Size, func() (n int, err error) {
		for query := ""; ; {
			var page struct {
				Locks []struct{}
				Next  string
			}
			text, err := load.Body(web.Get("http://localhost/locks" + query))
			err = cmp.Or(err, json.Unmarshal(text, &page))
			if n += len(page.Locks); err != nil || page.Next == "" {
				return n, err
			}
			query = "?after=" + url.QueryEscape(page.Next)
		}
	})
}
