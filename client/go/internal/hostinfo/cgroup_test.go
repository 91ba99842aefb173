package hostinfo

import (
	"os"
	"testing"
	"testing/fstest"
)

// The files have the formats of the kernel's documentation of cgroups.
func TestTightestLimitsOfBothCgroupVersionsAreFound(t *testing.T) {
	want := bounds{cores: 0.5, cpuSeconds: 3, memoryBytes: 1000, memoryUsedBytes: 500, pids: 64}
	for memberships, files := range map[string]map[string]string{
		"0::/pod/app": {
			"pod/app/cpu.max":    "max 100000",
			"pod/app/memory.max": "2000",
			"pod/app/pids.max":   "64",
			"pod/cpu.max":        "50000 100000",
			"pod/cpu.stat":       "usage_usec 3000000\nuser_usec 1",
			"pod/memory.max":     "1000",
			"pod/memory.current": "700",
			"pod/memory.stat":    "active_file 1\ninactive_file 200",
			"pod/pids.max":       "max",
		},
		"3:pids:/app\n2:memory:/app\n1:cpu,cpuacct:/app\n0::/": {
			"cpu/cpu.cfs_quota_us":             "-1",
			"cpu/app/cpu.cfs_quota_us":         "50000",
			"cpu/app/cpu.cfs_period_us":        "100000",
			"cpuacct/app/cpuacct.usage":        "3000000000",
			"memory/memory.limit_in_bytes":     "9223372036854771712",
			"memory/app/memory.limit_in_bytes": "1000",
			"memory/app/memory.usage_in_bytes": "700",
			"memory/app/memory.stat":           "inactive_file 1\ntotal_inactive_file 200",
			"pids/app/pids.max":                "64",
		},
	} {
		tree := fstest.MapFS{}
		for path, text := range files {
			tree[path] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		mount := t.TempDir()
		if err := os.CopyFS(mount, tree); err != nil {
			t.Fatal(err)
		}
		if got := readBounds(memberships, mount); got != want {
			t.Errorf("%q: got %+v, want %+v", memberships, got, want)
		}
	}
}
