package backup

import (
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	// progressAfter is the delay before the progress bar appears.
	progressAfter = 500 * time.Millisecond
	// progressEvery is the interval between redraws.
	progressEvery = 100 * time.Millisecond
	barWidth      = 30
)

// Progress draws a progress bar on a terminal. Each Write advances the bar by the number of bytes
// written.
type Progress struct {
	terminal io.Writer
	size     uint64
	done     uint64
	next     time.Time
	drawn    bool
}

// NewProgress makes the progress bar for a copy of size bytes that begins now.
func NewProgress(terminal io.Writer, size uint64) *Progress {
	return &Progress{terminal: terminal, size: size, next: time.Now().Add(progressAfter)}
}

func (p *Progress) Write(b []byte) (int, error) {
	p.done += uint64(len(b))
	if now := time.Now(); !now.Before(p.next) {
		p.next, p.drawn = now.Add(progressEvery), true
		_, _ = io.WriteString(p.terminal, "\r"+bar(p.done, p.size)) // a failed progress bar must not fail the copy
	}
	return len(b), nil
}

// Close removes the bar.
func (p *Progress) Close() {
	if p.drawn {
		_, _ = io.WriteString(p.terminal, "\r\x1b[K")
	}
}

// bar returns, for example, " 40% [============                  ] 4.0 of 10.0 MB".
func bar(done, size uint64) string {
	part := 1.0
	if size > 0 {
		part = min(1, float64(done)/float64(size))
	}
	full := strings.Repeat("=", int(part*barWidth))
	return fmt.Sprintf("%3.0f%% [%-*s] %.1f of %.1f MB", part*100, barWidth, full, float64(done)/1e6, float64(size)/1e6)
}
