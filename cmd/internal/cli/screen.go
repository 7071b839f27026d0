//go:build linux

package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/cmd/internal/console"
)

// These escape sequences work on all current terminals, from xterm to the Linux console.
const (
	// The alternate screen preserves the user's terminal contents. Line wrapping is turned off, so that
	// wide characters cannot shift the lines below.
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	home        = "\x1b[H"
	clearLine   = "\x1b[K" // from the cursor to the end of the line
	resetStyle  = "\x1b[0m"
)

// The escape sequences for line styles and labels. The colours are readable on dark and light
// terminals.
var (
	colours = map[style]string{
		title: "\x1b[1;7m", heading: "\x1b[30;43m", good: "\x1b[32m", alarm: "\x1b[1;31m", contested: "\x1b[1m",
	}
	withoutColours = map[style]string{title: "\x1b[1;7m", heading: "\x1b[1;4m", alarm: "\x1b[7m", contested: "\x1b[1m"}
	labelColour    = "\x1b[36m"
)

// screen is a terminal on which raftlock top draws its frames.
type screen struct {
	out   *os.File
	keys  *os.File // nil if standard input is not a terminal
	saved *unix.Termios
	drawn string
	// colourless is set if the user wants no colours: https://no-color.org
	colourless bool
}

// openScreen switches to the terminal's alternate screen. The caller has to close it.
func openScreen(in, out *os.File) (*screen, error) {
	s := &screen{out: out, colourless: os.Getenv("NO_COLOR") != ""}
	if console.IsTerminal(in) {
		settings, err := unix.IoctlGetTermios(int(in.Fd()), unix.TCGETS)
		if err != nil {
			return nil, fmt.Errorf("read the terminal's settings: %w", err)
		}
		quiet := *settings
		// Read keys immediately, without echo. Ctrl-C still sends a signal. Ctrl-Z and Ctrl-\ are disabled,
		// because the terminal would not be restored.
		quiet.Lflag &^= unix.ICANON | unix.ECHO
		quiet.Cc[unix.VMIN], quiet.Cc[unix.VTIME] = 1, 0
		quiet.Cc[unix.VSUSP], quiet.Cc[unix.VQUIT] = 0, 0
		if err := unix.IoctlSetTermios(int(in.Fd()), unix.TCSETS, &quiet); err != nil {
			return nil, fmt.Errorf("change the terminal's settings: %w", err)
		}
		s.keys, s.saved = in, settings
	}
	if _, err := io.WriteString(out, enterScreen); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// close restores the terminal. Errors are ignored: they mean that the terminal is gone.
func (s *screen) close() {
	_, _ = io.WriteString(s.out, leaveScreen)
	if s.saved != nil {
		_ = unix.IoctlSetTermios(int(s.keys.Fd()), unix.TCSETS, s.saved)
	}
}

// size returns the size in characters. It assumes 80x24 if the terminal reports no size, as serial
// lines do.
func (s *screen) size() (width, height int) {
	size, err := unix.IoctlGetWinsize(int(s.out.Fd()), unix.TIOCGWINSZ)
	if err != nil || size.Col == 0 || size.Row == 0 {
		return 80, 24
	}
	return int(size.Col), int(size.Row)
}

// draw replaces the frame. It writes nothing if the frame is the same.
func (s *screen) draw(p frame) error {
	var b strings.Builder
	width, height := s.size() // a resize may move the screen's contents, so it forces a redraw
	b.WriteString(home)
	for i := range height {
		if i > 0 {
			b.WriteString("\r\n")
		}
		b.WriteString(clearLine) // clear first: clearing after a full line would erase its last character
		if i >= len(p) {
			continue
		}
		b.WriteString(s.lineText(p[i]))
	}
	text := b.String()
	if now := fmt.Sprint(width, height, text); now != s.drawn {
		s.drawn = now
		_, err := io.WriteString(s.out, text)
		return err
	}
	return nil
}

// lineText is a line with the escape sequences for its style.
func (s *screen) lineText(line frameLine) string {
	if s.colourless {
		return withoutColours[line.style] + line.text + resetStyle
	}
	label := line.text[:min(line.label, len(line.text))] // labels are ASCII, so slicing bytes is safe
	return labelColour + label + resetStyle + colours[line.style] + line.text[len(label):] + resetStyle
}

// awaitKey returns true when the key is pressed, and false when ctx ends or standard input is not a
// readable terminal.
func (s *screen) awaitKey(ctx context.Context, key byte) bool {
	if s.keys == nil {
		return false
	}
	ready := []unix.PollFd{{Fd: int32(s.keys.Fd()), Events: unix.POLLIN}}
	for ctx.Err() == nil {
		n, err := unix.Poll(ready, int(drawInterval.Milliseconds()))
		switch {
		case err == unix.EINTR, err == nil && n == 0:
			continue
		case err != nil:
			return false
		}
		typed := make([]byte, 64)
		n, err = unix.Read(int(s.keys.Fd()), typed)
		if err == unix.EINTR || err == unix.EAGAIN {
			continue
		}
		if err != nil || n <= 0 {
			return false // the terminal is gone
		}
		if strings.IndexByte(string(typed[:n]), key) >= 0 {
			return true
		}
	}
	return false
}
