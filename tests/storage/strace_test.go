package storage

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

var (
	readingCalls = []string{"openat", "newfstatat", "fstat", "statx", "read", "pread64", "getdents64", "flock", "statfs"}
	writingCalls = []string{"mkdirat", "fchmodat", "renameat", "renameat2", "unlinkat", "write", "pwrite64", "ftruncate", "fallocate", "fsync", "fdatasync"}

	tracedCall = regexp.MustCompile(`^\d+ +(\w+)\(`)
	randomName = regexp.MustCompile(`/\.[\w.-]+-\d+$|\.tmp/`)
)

// An operation is the nth call of its kind on a path. Without a path, all files count.
type operation struct {
	call, path string
	nth        int
	writes     bool
}

// A fault is how an operation fails.
type fault struct {
	name    string // of errno, for strace
	errno   syscall.Errno
	lasting bool // the later calls of that kind on that path fail too
}

var faults = []fault{
	{"EROFS", syscall.EROFS, true},
	{"ENOSPC", syscall.ENOSPC, true},
	{"EIO", syscall.EIO, true},
	{"EIO", syscall.EIO, false},
}

// appliesTo leaves out the lasting I/O errors that begin late, to save time.
func (f fault) appliesTo(op operation) bool {
	if f.errno == syscall.EIO {
		return !f.lasting || op.nth == 1
	}
	return op.writes
}

// flags returns the flags with which strace fails the operation.
func (f fault) flags(op operation) []string {
	inject := fmt.Sprintf("--inject=%s:error=%s:when=%d", op.call, f.name, op.nth)
	if f.lasting {
		inject += "+"
	}
	flags := []string{"--trace=" + op.call, inject}
	if op.path != "" {
		flags = append(flags, "--trace-path="+op.path)
	}
	return flags
}

// listingFlags returns the flags with which strace writes the input for operationsIn.
func listingFlags() []string {
	// A question mark allows a call that this architecture lacks.
	return []string{"--decode-fds=path", "--string-limit=0", "--trace=?" + strings.Join(slices.Concat(readingCalls, writingCalls), ",?")}
}

// operationsIn returns the operations of a trace that concern dir.
func operationsIn(trace, dir string) (all []operation) {
	inDir := regexp.MustCompile(`["<](` + regexp.QuoteMeta(dir) + `(?:/[^">]*)?)[">]`)
	seen := make(map[operation]int)
	for line := range strings.Lines(trace) {
		call, paths := tracedCall.FindStringSubmatch(line), inDir.FindAllStringSubmatch(line, -1)
		if call == nil || paths == nil {
			continue
		}
		op := operation{call: call[1], path: paths[len(paths)-1][1]}
		if op.call == "fsync" {
			op.path = "" // the agent syncs nothing outside the directory
		} else if randomName.MatchString(op.path) {
			continue
		}
		seen[op]++
		op.nth = seen[op]
		op.writes = slices.Contains(writingCalls, op.call) || strings.Contains(line, "O_RDWR") || strings.Contains(line, "O_WRONLY")
		all = append(all, op)
	}
	return all
}
