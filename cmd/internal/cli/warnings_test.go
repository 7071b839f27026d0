package cli

import (
	"os"
	"testing"
)

func TestWarningSurvivesABrokenPipe(t *testing.T) {
	_, socket := startAgent(t)
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = read.Close()
	defer write.Close()
	p := prepare(t, nil, "acquire", "a", "--owner", "me", "--metadata", "a=1,b=2\nmore", "--socket", socket)
	p.cmd.Stderr = write
	p.begin()
	p.exits(0)
}
