package procstat

import (
	"fmt"
	"os"
	"testing"
)

func TestParse(t *testing.T) {
	const rest = " S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 123456 99 98"
	table := []struct {
		name, line string
		want       uint64 // 0: an error
	}{
		{"plain", "42 (sleep)" + rest, 123456},
		{"spaces", "42 (tmux: server)" + rest, 123456},
		{"parentheses", "42 (a) R 1 (b))" + rest, 123456},
		{"newline", "42 (a\n) S 0)" + rest, 123456},
		{"no name at all", "42 ()" + rest, 123456},
		{"the largest", "1 (x) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 18446744073709551615", 1<<64 - 1},
		{"larger", "1 (x) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 18446744073709551616", 0},
		{"negative", "1 (x) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 -1", 0},
		{"cut off", "1 (x) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18", 0},
		{"unclosed", "1 (x S 1 2 3", 0},
		{"unopened", "1 x) S 1 2 3", 0},
		{"empty", "", 0},
	}
	for _, row := range table {
		t.Run(row.name, func(t *testing.T) {
			got, ok := Parse([]byte(row.line))
			if ok != (row.want != 0) || got.StartTicks != row.want {
				t.Errorf("%+v, %v", got, ok)
			}
		})
	}
	own, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		t.Fatal(err)
	}
	if got, ok := Parse(own); !ok || got.StartTicks == 0 || got.Command == "" {
		t.Errorf("of this process: %+v, %v", got, ok)
	}
}

// FuzzParse checks that no line causes a panic, and that a process cannot hide by choosing a special name.
func FuzzParse(f *testing.F) {
	for _, name := range []string{"sleep", "tmux: server", ")", "(", ") (", "a) S 1 2", ") Z 1 99 1 0", "\n", "", "\x00\xff"} {
		f.Add([]byte(name), uint64(123456))
	}
	f.Fuzz(func(t *testing.T, name []byte, ticks uint64) {
		_, _ = Parse(name)
		line := fmt.Appendf(nil, "7 (%s) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 %d 5 6\n", name, ticks)
		if got, ok := Parse(line); !ok || got != (Stat{PID: 7, Parent: 1, Group: 2, Session: 3, Command: string(name), StartTicks: ticks}) {
			t.Fatalf("of %q: %+v, %v", line, got, ok)
		}
	})
}
