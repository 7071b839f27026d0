//go:build linux && !portable

package sidecar

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// noMemoryLimit is the limit of a cgroup that has none.
const noMemoryLimit uint64 = math.MaxUint64

// cgroupMemoryLimit returns the lowest memory limit of this process's cgroup and its visible parents, in bytes.
// root is the root directory.
func cgroupMemoryLimit(root fs.FS) (uint64, error) {
	cgroups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without cgroups lacks the file
		return 0, err
	}
	lowest := noMemoryLimit
	for line := range strings.Lines(string(cgroups)) {
		for _, file := range memoryLimitFiles(strings.TrimSuffix(line, "\n")) {
			limit, err := readMemoryLimit(root, file)
			if err != nil {
				return 0, err
			}
			lowest = min(lowest, limit)
		}
	}
	return lowest, nil
}

// memoryLimitFiles returns the files that can limit the memory of the cgroup in a line of /proc/self/cgroup.
func memoryLimitFiles(line string) (files []string) {
	_, line, _ = strings.Cut(line, ":")
	controllers, cgroup, _ := strings.Cut(line, ":")
	var names []string
	switch {
	case controllers == "": // cgroups v2, which all but stops a process that cannot get below memory.high
		names = []string{"memory.max", "memory.high"}
	case slices.Contains(strings.Split(controllers, ","), "memory"):
		names = []string{"memory.limit_in_bytes"}
	}
	for dir := path.Join("/", cgroup); ; dir = path.Dir(dir) {
		for _, name := range names {
			files = append(files, path.Join("sys/fs/cgroup", controllers, dir, name))
		}
		if dir == "/" {
			return files
		}
	}
}

func readMemoryLimit(root fs.FS, file string) (uint64, error) {
	content, err := fs.ReadFile(root, file)
	value := strings.TrimSpace(string(content))
	if errors.Is(err, fs.ErrNotExist) || value == "max" {
		return noMemoryLimit, nil
	}
	if err != nil {
		return 0, err
	}
	limit, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/%s: %w", file, err)
	}
	return limit, nil
}
