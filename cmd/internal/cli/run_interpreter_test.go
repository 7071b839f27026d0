package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRunNamesABadInterpreter(t *testing.T) {
	_, socket := startAgent(t)
	for _, c := range []struct {
		script string
		want   int
		says   string
	}{
		{"#!/bin/sh\r\ntrue\r\n", 127, `CRLF line endings, so its #! line names the interpreter "/bin/sh\r"`},
		{"#! /deleted/venv/python -u\n", 127, `check the interpreter "/deleted/venv/python"`},
		{"#!/bin\n", 126, `check the interpreter "/bin"`},
	} {
		file := filepath.Join(t.TempDir(), "job")
		if err := os.WriteFile(file, []byte(c.script), 0o700); err != nil {
			t.Fatal(err)
		}
		p := start(t, socket, "run", "a", "--", file)
		p.exits(c.want)
		p.says(c.says)
	}
}
