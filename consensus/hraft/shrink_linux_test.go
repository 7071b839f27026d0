package hraft

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// A truncated journal must stay so, or its lost records would look like unused space.
func TestJournalGetsItsBlocksBackAndKeepsItsSize(t *testing.T) {
	for _, size := range []int64{2 * journalHalf, journalHalf} {
		dir := t.TempDir()
		f, err := os.Create(journalDir(dir).path())
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.Write(bytes.Repeat([]byte{1}, int(size)))
		punchHole(f, 0, size/2)
		returnToJournal(dir)
		var got unix.Stat_t
		if err := errors.Join(err, unix.Fstat(int(f.Fd()), &got), f.Close()); err != nil {
			t.Fatal(err)
		}
		if reserved := got.Blocks * 512; got.Size != size || reserved < size || reserved >= 2*size {
			t.Errorf("the journal has %d bytes, and %d on the disk, want %d", got.Size, reserved, size)
		}
	}
}
