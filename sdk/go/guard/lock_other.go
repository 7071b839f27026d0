//go:build !unix

package guard

import (
	"errors"
	"fmt"
	"os"
	"runtime"
)

// tryLock fails: the guard's file lock is implemented for Unix only.
func tryLock(*os.File) error {
	return fmt.Errorf("%w: a guard with a file is not available on %s", errors.ErrUnsupported, runtime.GOOS)
}
