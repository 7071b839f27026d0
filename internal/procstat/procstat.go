// Package procstat parses /proc/PID/stat.
package procstat

import (
	"strconv"
	"strings"
)

// Stat describes a process. Its ids are those of the PID namespace of /proc, and 0 for a process outside it.
type Stat struct {
	PID, Parent, Group, Session int
	Command                     string
	StartTicks                  uint64 // the start time, in clock ticks since boot
	Ignored                     uint64 // bit n-1 is set if the process ignores signal n
	Exited                      bool   // a zombie
}

// Parse returns false if the text is malformed, or ends before the start time.
func Parse(text []byte) (Stat, bool) {
	// A process chooses its own name, which may contain spaces, parentheses and newlines.
	pid, rest, _ := strings.Cut(string(text), " (")
	command, rest, _ := strings.CutLast(rest, ")")
	const state, parent, group, session, threads, started, ignored = 0, 1, 2, 3, 17, 19, 30
	var fields [ignored + 1]string
	copy(fields[:], strings.Fields(rest))
	ticks, err := strconv.ParseUint(fields[started], 10, 64)
	if err != nil {
		return Stat{}, false
	}
	number := func(field string) uint64 {
		n, _ := strconv.ParseUint(field, 10, 64) // the -1 of a process that is being reaped becomes 0
		return n
	}
	return Stat{
		PID: int(number(pid)), Parent: int(number(fields[parent])), Group: int(number(fields[group])), Session: int(number(fields[session])),
		Command: strings.Clone(command), StartTicks: ticks, Ignored: number(fields[ignored]), // a caller that keeps the name must not keep the line
		// A process whose main thread has exited also shows state Z, so count its threads too.
		Exited: fields[state] == "X" || fields[state] == "Z" && number(fields[threads]) <= 1,
	}, true
}
