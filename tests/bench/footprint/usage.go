package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"
)

// usage is what a process has used since its start, and the memory that it has now.
type usage struct {
	cpu     time.Duration
	wakeUps int64 // of all threads
	memory  int64 // resident and anonymous, in bytes
	locked  int64 // in bytes
}

var (
	nanosOnCPU = regexp.MustCompile(`^(\d+)`)
	switches   = regexp.MustCompile(`\nvoluntary_ctxt_switches:\s+(\d+)`)
	anonymous  = regexp.MustCompile(`\nAnonymous:\s+(\d+) kB`)
	locked     = regexp.MustCompile(`\nVmLck:\s+(\d+) kB`)
)

func readUsage(pid int) (usage, error) {
	var failed error
	sum := func(pattern string, number *regexp.Regexp) (total int64) {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/%s", pid, pattern))
		for _, file := range files {
			text, _ := os.ReadFile(file) // a thread may have ended
			if match := number.FindSubmatch(text); match != nil {
				n, _ := strconv.ParseInt(string(match[1]), 10, 64)
				total += n
			}
		}
		if total == 0 && number != locked {
			failed = fmt.Errorf("cannot read /proc/%d/%s: has the process ended?", pid, pattern)
		}
		return total
	}
	u := usage{
		cpu:     time.Duration(sum("task/*/schedstat", nanosOnCPU)),
		wakeUps: sum("task/*/status", switches),
		memory:  sum("smaps_rollup", anonymous) << 10,
		locked:  sum("status", locked) << 10,
	}
	return u, failed
}
