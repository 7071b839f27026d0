package limit

import (
	"log/slog"
	"slices"
	"testing"
)

// A user who uses too much is refused first, and then loses the largest connection. Small connections
// and other users are not affected.
func TestMemory(t *testing.T) {
	m := NewMemory(100, slog.New(slog.DiscardHandler))
	var closed []string
	open := func(identity, name string) *Account {
		return m.Open(identity, func(string) { closed = append(closed, name) })
	}
	holder, greedy, other := open("ann", "holder"), open("ann", "greedy"), open("ben", "other")
	holder.Add(10)
	greedy.Add(89)
	other.Add(99)
	if err := Full(holder.Context(t.Context())); err != nil {
		t.Errorf("below the limit: %v", err)
	}
	Count(greedy.Context(t.Context()), 51)
	if Full(holder.Context(t.Context())) == nil || closed != nil {
		t.Errorf("at the limit: not refused, or %v closed", closed)
	}
	if err := Full(other.Context(t.Context())); err != nil {
		t.Errorf("another user: %v", err)
	}
	if !holder.Add(1) || !slices.Equal(closed, []string{"greedy"}) {
		t.Errorf("past the limit, %v are closed", closed)
	}
	greedy.Add(-51) // its handlers end later
	greedy.Close()
	if greedy.Add(1) || m.Used("ann") != 11 || m.Used("ben") != 99 {
		t.Errorf("afterwards, %d and %d bytes are counted", m.Used("ann"), m.Used("ben"))
	}
}
