// Package filewatch picks up changes to small files while a program runs. An editor or cp can take a
// moment to write a file, so a change counts only when two reads, a second apart, return the same
// contents.
package filewatch

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/chore"
)

// Interval is the time between two reads.
const Interval = time.Second

// sizeMax limits the size of a file.
const sizeMax = 1 << 20

// Read returns the contents of the files, in the order of paths.
func Read(paths ...string) ([]string, error) {
	contents := make([]string, len(paths))
	for i, path := range paths {
		content, err := read(path)
		if err != nil {
			return nil, err
		}
		contents[i] = content
	}
	return contents, nil
}

func read(path string) (string, error) {
	// Opening a pipe would block until somebody writes into it.
	if info, err := os.Stat(path); err != nil {
		return "", err
	} else if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, sizeMax+1))
	if err != nil {
		return "", err
	}
	if len(content) > sizeMax {
		return "", fmt.Errorf("%s is larger than 1 MiB, the limit for this file; check the path", path)
	}
	return string(content), nil
}

// Run reads the files every second until ctx ends. When the result of Read has changed and is the
// same twice in a row, Run passes it to changed. known is the contents that the caller has already
// read.
func Run(ctx context.Context, known []string, changed func(contents []string, err error), paths ...string) {
	reported := reading{contents: known}
	previous := reported
	for {
		after := chore.After
		if !previous.equal(reported) {
			after = time.After // confirm a change after a full second; chore.After may fire early
		}
		select {
		case <-ctx.Done():
			return
		case <-after(Interval):
		}
		var now reading
		now.contents, now.err = Read(paths...)
		if now.equal(previous) && !now.equal(reported) {
			reported = now
			changed(now.contents, now.err)
		}
		previous = now
	}
}

// reading is the result of one call of Read.
type reading struct {
	contents []string
	err      error
}

func (r reading) equal(other reading) bool {
	return slices.Equal(r.contents, other.contents) && fmt.Sprint(r.err) == fmt.Sprint(other.err)
}
