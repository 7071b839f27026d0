// Serf is an agent that only gossips, with the library and the settings that RaftLock uses. tests/bench/footprint
// measures it beside RaftLock. It is a program of its own, so that it links nothing else.
//
//	serf NAME ADDRESS KEY_FILE JOIN_ADDRESS
package main

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/hashicorp/serf/serf"
)

func main() {
	err := errors.New("usage: serf NAME ADDRESS KEY_FILE JOIN_ADDRESS")
	if a := os.Args[1:]; len(a) == 4 {
		err = run(a[0], a[1], a[2], a[3])
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// run gossips until the process is killed. It prints a line when it has joined, and one for each member that fails.
func run(name, address, keyFile, join string) error {
	text, err := os.ReadFile(keyFile)
	if err != nil {
		return err
	}
	key := sha256.Sum256(text)
	events := make(chan serf.Event, 256)
	c := serf.DefaultConfig()
	c.NodeName, c.EventCh, c.LogOutput, c.DisableCoordinates = name, events, io.Discard, true
	c.Tags = map[string]string{"n": name, "p": address, "s": rand.Text(), "c": rand.Text(), "i": rand.Text()} // as large as an agent's
	m := c.MemberlistConfig
	m.BindAddr, m.SecretKey, m.LogOutput, m.EnableCompression = address, key[:], io.Discard, false
	s, err := serf.Create(c)
	if err != nil {
		return err
	}
	go func() {
		for _, err := s.Join([]string{join}, true); err != nil; _, err = s.Join([]string{join}, true) {
			time.Sleep(100 * time.Millisecond)
		}
		fmt.Println("joined")
	}()
	for e := range events {
		if e.EventType() == serf.EventMemberFailed {
			fmt.Println("member failed")
		}
	}
	return nil
}
