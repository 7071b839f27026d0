package output

import (
	"bufio"
	"fmt"
	"os"
)

// captured keeps the files that Capture replaced. Without this reference, their finalizers would
// close descriptors 1 and 2.
var captured []*os.File

// Capture redirects f, which is os.Stdout or os.Stderr, to the Writer. Libraries print to those
// files directly, and would block if nobody reads the output. Call Capture at the start of the
// program, before anything is printed. The redirection lasts until the program ends.
//
// The returned function waits until everything that was printed is in the queue.
// Printing after that fails.
func (w *Writer) Capture(f *os.File) (end func(), err error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe to capture %s: %w", f.Name(), err)
	}
	old := *f
	captured = append(captured, &old)
	// Overwrite *f in place, because libraries may have copied the pointer os.Stdout.
	*f = *write
	done := make(chan struct{})
	go func() {
		defer close(done)
		lines := bufio.NewReaderSize(read, pieceBytes)
		for {
			line, err := lines.ReadSlice('\n')
			if len(line) > 0 {
				_, _ = w.Write(line) // never fails
			}
			if err != nil && err != bufio.ErrBufferFull {
				return
			}
		}
	}()
	return func() {
		_ = f.Close()
		<-done
		_ = read.Close()
	}, nil
}
