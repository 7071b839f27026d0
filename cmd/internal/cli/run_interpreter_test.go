package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRunExplainsABadInterpreter(t *testing.T) {
	_, socket := startAgent(t)
	for _, c := range []struct {
		script string
		want   int
	}{
		{"#!/bin/sh\r\ntrue\r\n", 127},
		{"#! /deleted/venv/python -u\n", 127},
		{"#!/bin\n", 126},
	} {
		file := filepath.Join(t.TempDir(), "job")
		if err := os.WriteFile(file, []byte(c.script), 0o700); err != nil {
			t.Fatal(err)
		}
		p := start(t, socket, "run", "a", "--", file)
		p.exits(c.want)
		p.says("the file exists, so check its #! line, that it has no CRLF line endings")
	}
}
