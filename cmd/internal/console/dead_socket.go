package console

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// IsDeadSocket reports whether a dial has failed because nobody listens on the socket at path. Other kinds of
// files refuse connections too, but then the path is wrong.
func IsDeadSocket(path string, dial error) bool {
	if !errors.Is(dial, syscall.ECONNREFUSED) {
		return false
	}
	file, err := os.Stat(path)
	return err == nil && file.Mode().Type() == fs.ModeSocket
}
