// Package reused gives tests strings whose memory is overwritten later, as Fiber does with the
// strings of a request.
package reused

import "unsafe"

// Memory holds the bytes of such strings. The zero value is ready, for one goroutine.
type Memory struct{ buffers [][]byte }

// String returns a string that equals s until Overwrite is called.
func (m *Memory) String(s string) string {
	b := []byte(s)
	m.buffers = append(m.buffers, b)
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// Overwrite changes every byte of the strings that String has returned since the last Overwrite.
func (m *Memory) Overwrite() {
	for _, b := range m.buffers {
		for i := range b {
			b[i] = '#'
		}
	}
	m.buffers = nil
}
