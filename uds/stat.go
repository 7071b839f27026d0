package uds

import (
	"bytes"
	"errors"
	"strconv"
)

var errStat = errors.New("malformed /proc/PID/stat line")

// startTicksField is the index of the start time among the fields that follow the
// process's name. The start time is field 22 of the line, and the first field after the
// name is field 3.
const startTicksField = 22 - 3

// parseStat reads the name of a process and its start time, in clock ticks since boot, from
// the text of /proc/PID/stat. A process chooses its own name, which may contain spaces,
// parentheses and newlines. So the name ends at the last closing parenthesis, not at the
// first.
func parseStat(line []byte) (command string, startTicks uint64, err error) {
	_, rest, _ := bytes.Cut(line, []byte(" ("))
	end := bytes.LastIndexByte(rest, ')')
	if end < 0 {
		return "", 0, errStat
	}
	fields := bytes.Fields(rest[end+1:])
	if len(fields) <= startTicksField {
		return "", 0, errStat
	}
	ticks, err := strconv.ParseUint(string(fields[startTicksField]), 10, 64)
	if err != nil {
		return "", 0, errStat
	}
	return string(rest[:end]), ticks, nil
}

// parseParent reads the parent's PID, which follows the name and the state, from a line that parseStat
// accepts. It is 0 if the parent is in an outer PID namespace.
func parseParent(line []byte) int32 {
	fields := bytes.Fields(line[bytes.LastIndexByte(line, ')')+1:])
	parent, _ := strconv.ParseInt(string(fields[1]), 10, 32)
	return int32(parent)
}
