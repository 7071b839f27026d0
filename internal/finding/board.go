package finding

import (
	"slices"
	"sync"
)

// Board keeps the findings of checks that run in the background, at most one for each code. The zero value is empty.
// It is safe for concurrent use.
type Board struct {
	mu   sync.Mutex // guards list
	list List
}

// Set replaces the finding that has the row's code by f. nil ends it.
func (b *Board) Set(r *Row, f *Finding) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.list = slices.DeleteFunc(b.list, r.Is)
	b.list.Add(f)
}

// List returns a copy of the list. b may be nil.
func (b *Board) List() List {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.list)
}
