package structure

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// If a file names a path that exists only on one developer's machine, something works
// only there. The paths are put together from parts here, so that this file does not
// match.
func TestNoFileNamesAWorkplace(t *testing.T) {
	banned := []string{"/wo" + "rk/", "/ro" + "ot/go", "/tmp/ba" + "sh_jobs"}
	for _, file := range mustFiles(t) {
		text, err := os.ReadFile(filepath.Join(root, file))
		if os.IsNotExist(err) {
			continue // another test has removed it
		}
		if err != nil {
			t.Fatal(err)
		}
		for number, line := range bytes.Split(text, []byte("\n")) {
			for _, word := range banned {
				if bytes.Contains(line, []byte(word)) {
					t.Errorf("%s:%d names a path of one machine: %s", file, number+1, word)
				}
			}
		}
	}
}
