//go:build linux && !portable

package sidecar

import (
	"testing"
	"testing/fstest"
)

func TestCgroupMemoryLimit(t *testing.T) {
	const (
		v1 = "5:cpu,cpuacct:/other\n4:memory:/a.slice/b.service\n1:name=systemd:/a.slice/b.service\n0::/a.slice/b.service\n"
		v2 = "0::/a.slice/b.service\n"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		cgroups string
		files   files
		want    uint64
	}{
		"v2 without a limit": {v2, files{"a.slice/b.service/memory.max": "max", "a.slice/memory.high": "max"}, noMemoryLimit},
		"v2":                 {v2, files{"a.slice/b.service/memory.max": "5", "a.slice/memory.max": "7"}, 5},
		"v2, a parent":       {v2, files{"a.slice/b.service/memory.max": "max", "a.slice/memory.max": "7"}, 7},
		"v2, memory.high":    {v2, files{"a.slice/b.service/memory.max": "5", "a.slice/b.service/memory.high": "3"}, 3},
		"v2, a neighbour":    {v2, files{"a.slice/c.service/memory.max": "5"}, noMemoryLimit},
		"v2, in a namespace": {"0::/\n", files{"memory.max": "5"}, 5},
		"v2, outside of it":  {"0::/../../a\n", files{"memory.max": "5"}, 5},
		"v2, a colon":        {"0::/a:b\n", files{"a:b/memory.max": "5"}, 5},
		"v1":                 {v1, files{"memory/a.slice/b.service/memory.limit_in_bytes": "5"}, 5},
		"v1, a parent": {v1, files{
			"memory/a.slice/b.service/memory.limit_in_bytes": "9223372036854771712",
			"memory/a.slice/memory.limit_in_bytes":           "7",
		}, 7},
		"v1, mounted from its own cgroup": {v1, files{"memory/memory.limit_in_bytes": "5"}, 5},
		"v1, another controller's path":   {v1, files{"memory/other/memory.limit_in_bytes": "5"}, noMemoryLimit},
		"a kernel without cgroups":        {"", nil, noMemoryLimit},
		"not a number":                    {v2, files{"a.slice/memory.max": "much"}, 0},
	} {
		root := fstest.MapFS{}
		if c.cgroups != "" {
			root["proc/self/cgroup"] = &fstest.MapFile{Data: []byte(c.cgroups)}
		}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		got, err := cgroupMemoryLimit(root)
		if got != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%s: %d (%v), want %d", name, got, err, c.want)
		}
	}
}
