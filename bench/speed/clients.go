package main

import (
	"bufio"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/raftlock/raftlock/bench/load"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// scripts has a program for each language. It holds as many locks as its last argument says. Then it reads lines: for "lock"
// it takes and releases a lock 20 times, for "wait" two clients take a lock in turns, 10 times each, and for "lead" it
// begins and ends 20 terms. It answers each line with an empty one.
//
//go:embed clients
var scripts embed.FS

const scriptBatch = 20

// script measures a program from scripts. First it lets the program take warmUp locks, for its compiler.
func (t *trial) script(name string, warmUp int, o startOptions) {
	text, err := scripts.ReadFile("clients/" + name)
	if !t.OK(err) || !t.OK(os.WriteFile(t.path(name), text, 0o600)) || !t.voter() {
		return
	}
	o.args, o.env, o.connected = append(o.args, t.path(name), strconv.Itoa(t.size)), append(o.env, "RAFTLOCK_SOCKET="+t.socket), true
	p, err := t.all.start(name, o)
	if !t.OK(err) {
		return
	}
	defer context.AfterFunc(t.ctx, func() { _ = p.cmd.Process.Kill() })()
	t.Client = p.cmd.Process.Pid
	answers := bufio.NewReader(p.stdout)
	for _, row := range [][2]string{{"lock", load.CostLock}, {"wait", load.CostHandOff}, {"lead", load.CostTerm}} {
		batch := func() (err error) {
			if _, err = fmt.Fprintln(p.stdin, row[0]); err == nil {
				_, err = answers.ReadString('\n')
			}
			return err
		}
		t.OK(load.Times(warmUp/scriptBatch, batch))
		t.Repeat(row[1], scriptBatch, batch)
	}
}

func pythonClient(t *trial, style string) {
	t.script("client.py", scriptBatch, startOptions{
		path: filepath.Join(t.tree, ".bin/python/bin/python"), args: []string{"-B"},
		env: []string{"PYTHONPATH=" + filepath.Join(t.tree, "sdk/python/src"), "STYLE=" + style},
	})
}

func nodeClient(t *trial) {
	t.script("client.mjs", 200, startOptions{path: "node", env: []string{"SDK=" + filepath.Join(t.tree, "sdk/node/dist/index.js")}})
}

func javaClient(t *trial) {
	t.script("Bench.java", 200, startOptions{path: "java", args: []string{"-XX:-UsePerfData", "-cp", filepath.Join(t.tree, "sdk/java/target/classes")}})
}

func goClient(t *trial) {
	if !t.voter() || !t.OK(t.fill()) {
		return
	}
	c, s := t.connect()
	t.Repeat(load.CostLock, 1, t.lock)
	t.Repeat(load.CostHandOff, scriptBatch, func() error {
		return load.Each(2, func(i int) error {
			session := []*raftlock.Session{t.session, s}[i]
			return load.Times(scriptBatch/2, func() error { return waitTurn(t.ctx, c, session, func() {}) })
		})
	})
	t.Repeat(load.CostTerm, 1, func() error { return leadTurn(t.ctx, t.client, t.session, func() {}) })
}

func jsonClient(t *trial) {
	if !t.voter() || !t.OK(t.fill()) {
		return
	}
	web := t.web()
	lock := func(wait string) error {
		var answer struct{ Lock struct{ Version uint64 } }
		text, err := web("/locks/acquire", `{"key":"json","ttl":"30s"`+wait+`}`)
		if err == nil {
			err = json.Unmarshal(text, &answer)
		}
		if err == nil {
			_, err = web("/locks/release", fmt.Sprintf(`{"key":"json","version":%d}`, answer.Lock.Version))
		}
		return err
	}
	t.Repeat(load.CostLock, 1, func() error { return lock("") })
	t.Repeat(load.CostHandOff, scriptBatch, func() error {
		return load.Each(2, func(int) error { return load.Times(scriptBatch/2, func() error { return lock(`,"wait":"1m"`) }) })
	})
}

// cliClient measures "raftlock run", which is also the CLI's election.
func cliClient(t *trial) {
	if t.voter() && t.OK(t.fill()) {
		run := []string{t.cli, "run", "--socket", t.socket, "x", "--", "true"}
		t.RepeatCommands(load.CostLock, 1, func() error { return t.Run(t.ctx, run) })
		t.RepeatCommands(load.CostHandOff, 4, func() error { return t.Run(t.ctx, run, run, run, run) })
	}
}
