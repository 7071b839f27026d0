package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
)

// writeOverlay writes changed copies of some files of the Go source tree into dir, and of
// the files that the mutants change (tests/helpers/mutant). It also writes the file that "go
// build -overlay" needs, and returns the path of that file.
func writeOverlay(ctx context.Context, goroot, dir string) (string, error) {
	src := filepath.Join(goroot, "src")
	changed, err := change(src)
	if err != nil {
		return "", err
	}
	module, err := goSays(ctx, "list", "-m", "-f", "{{.Dir}}")
	if err != nil {
		return "", err
	}
	mutants, err := mutant.Read(module)
	if err != nil {
		return "", err
	}
	files, err := mutant.Files(module, mutants)
	if err != nil {
		return "", err
	}
	for file, text := range changed {
		files[filepath.Join(src, file)] = text
	}
	return mutant.WriteOverlay(dir, files)
}

// findGo returns Go's directory. If the go command has downloaded it into the module cache, where it
// refuses an overlay, this is a link in dir instead.
func findGo(ctx context.Context, dir string) (string, error) {
	said, err := goSays(ctx, "env", "GOROOT", "GOMODCACHE")
	if err != nil {
		return "", err
	}
	goroot, cache, _ := strings.Cut(said, "\n")
	if !strings.HasPrefix(goroot, cache+string(filepath.Separator)) {
		return goroot, nil
	}
	link := filepath.Join(dir, "_goroot")
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.RemoveAll(link), os.Symlink(goroot, link)); err != nil {
		return "", err
	}
	return link, nil
}

// goSays returns what the go command prints.
func goSays(ctx context.Context, words ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "go", words...).Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", strings.Join(words, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// change returns the new text of every file that differs from the one under src.
func change(src string) (map[string]string, error) {
	changed := map[string]string{"runtime/bubbled.go": bubbled}
	for _, p := range patches {
		text, seen := changed[p.file]
		if !seen {
			b, err := os.ReadFile(filepath.Join(src, p.file))
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		if n := strings.Count(text, p.from); n != max(p.times, 1) {
			return nil, fmt.Errorf("patches.go does not fit this Go version: %s has %d places, not %d, like\n%s",
				p.file, n, max(p.times, 1), p.from)
		}
		changed[p.file] = strings.ReplaceAll(text, p.from, p.to)
	}
	return changed, nil
}
