package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	module     = "github.com/raftlock/raftlock"
	etcdCmd    = "go.etcd.io/etcd/server/v3"
	etcdctlCmd = "go.etcd.io/etcd/etcdctl/v3"

	pythonSource = "sdk/python/src"
)

// programs has the paths of the programs that are measured.
type programs struct {
	sidecar, cli string
	// speed is this program, which has the Go client. python is the directory with the Python client.
	speed, python string
	// others is the program of tests/bench/others, etcd the server, and etcdctl its CLI.
	others, etcd, etcdctl string
}

// build builds the programs that a run needs.
func build(ctx context.Context, opt options, dir string) (p programs, err error) {
	p.python = pythonSource
	if p.speed, err = os.Executable(); err != nil {
		return p, err
	}
	if p.sidecar = opt.sidecar; p.sidecar == "" {
		if p.sidecar, err = buildSidecar(ctx, dir); err != nil {
			return p, fmt.Errorf("%w (or give -sidecar)", err)
		}
	}
	if p.cli = opt.cli; p.cli == "" && opt.runsCommands() {
		p.cli = filepath.Join(dir, "raftlock")
		if err := goBuild(ctx, "", p.cli, module+"/cmd/raftlock"); err != nil {
			return p, fmt.Errorf("%w (or give -cli)", err)
		}
	}
	if opt.programs != "" {
		dir = opt.programs
	}
	p.others, p.etcd, p.etcdctl = filepath.Join(dir, "others"), filepath.Join(dir, "etcd"), filepath.Join(dir, "etcdctl")
	if opt.compares(besideEtcd, besideRedlock) {
		err = buildOther(ctx, p.others, ".")
	}
	if err == nil && opt.compares(besideEtcd) {
		err = buildOther(ctx, p.etcd, etcdCmd)
	}
	if err == nil && opt.compares(besideEtcd) && opt.runsCommands() {
		err = buildOther(ctx, p.etcdctl, etcdctlCmd)
	}
	return p, err
}

// buildBefore returns the programs of -before. With -before-source, it builds this tree's benchmark with the Go client from there.
func buildBefore(ctx context.Context, opt options, p programs, dir string) (programs, error) {
	p.sidecar, p.cli = filepath.Join(opt.before, "raftlock-sidecar"), filepath.Join(opt.before, "raftlock")
	if opt.beforeSource == "" {
		return p, nil
	}
	source, err := filepath.Abs(opt.beforeSource)
	if err != nil {
		return p, err
	}
	p.speed, p.python = filepath.Join(dir, "speed-before"), filepath.Join(source, pythonSource)
	overlay := make(map[string]string) // hides the benchmark that is there, and puts this one in its place
	theirs, _ := filepath.Glob(filepath.Join(source, "tests/bench/*/*.go"))
	for _, file := range theirs {
		overlay[file] = ""
	}
	ours, _ := filepath.Glob("tests/bench/*/*.go")
	for _, file := range ours {
		if overlay[filepath.Join(source, file)], err = filepath.Abs(file); err != nil {
			return p, err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err = cmp.Or(err, os.WriteFile(p.speed+".json", text, 0o600)); err != nil {
		return p, err
	}
	return p, goBuild(ctx, source, p.speed, "-buildvcs=false", "-overlay", p.speed+".json", "./tests/bench/speed")
}

// runsCommands reports whether the run measures a CLI.
func (o *options) runsCommands() bool {
	return o.features != nil || o.overload == "" && slices.Contains(o.parts, partRun)
}

func buildSidecar(ctx context.Context, dir string) (string, error) {
	to := filepath.Join(dir, "raftlock-sidecar")
	return to, goBuild(ctx, "", to, module+"/cmd/sidecar")
}

// buildOther builds a program with the modules of tests/bench/others. Outside a clone there is no source, and the program has to
// be there already.
func buildOther(ctx context.Context, to, pkg string) error {
	from, err := exec.CommandContext(ctx, "go", "list", "-f", "{{.Dir}}", module+"/tests/bench/speed").Output()
	if err != nil {
		if _, missing := os.Stat(to); missing != nil {
			return fmt.Errorf("find the source of tests/bench/others: %w", err)
		}
		return nil
	}
	return goBuild(ctx, filepath.Join(filepath.Dir(strings.TrimSpace(string(from))), "others"), to, pkg)
}

// goBuild builds without cgo, as the releases of RaftLock and of etcd are built.
func goBuild(ctx context.Context, in, to string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-trimpath", "-ldflags=-s -w", "-o", to}, args...)...)
	cmd.Dir, cmd.Env = in, append(os.Environ(), "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w: %s", args[len(args)-1], err, said)
	}
	return nil
}
