package errortext

import (
	"fmt"

	"github.com/raftlock/raftlock/internal/names"
)

// Quote is like %q, but gives only the beginning of a text that is too long for a name.
func Quote(text string) string {
	if len(text) > names.BytesMax {
		return fmt.Sprintf("%.40q...", text)
	}
	return fmt.Sprintf("%q", text)
}
