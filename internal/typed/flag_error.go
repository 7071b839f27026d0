package typed

import "fmt"

// FlagError is an error about the value of a flag, such as "--bind". It lets the command add where that value came from.
type FlagError struct {
	Flag string
	Err  error
}

func (e FlagError) Error() string { return e.Err.Error() }
func (e FlagError) Unwrap() error { return e.Err }

// About marks err as an error about a flag, and keeps its text.
func About(flag string, err error) error { return FlagError{flag, err} }

// Flagf returns an error about a flag whose text is the flag, a space and the formatted words.
func Flagf(flag, format string, args ...any) error {
	return About(flag, fmt.Errorf("%s %w", flag, fmt.Errorf(format, args...)))
}
