package hostfeatures

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestMissingControllersInBothCgroupVersions(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"v2":                {map[string]string{"cgroup.controllers": "cpuset cpu io memory hugetlb pids\n"}, nil},
		"v2 without memory": {map[string]string{"cgroup.controllers": "cpuset cpu io pids\n"}, []string{Memory}},
		"v2, not delegated": {map[string]string{"cgroup.controllers": "\n"}, []string{CPU, CPUSet, IO, Memory, Pids}},
		"v1 with an empty mount point": {
			map[string]string{"cpu/cgroup.procs": "", "cpuset/cgroup.procs": "", "blkio/cgroup.procs": "", "memory/other": ""},
			[]string{Memory, Pids},
		},
	} {
		root := t.TempDir()
		for file, text := range c.files {
			path := filepath.Join(root, file)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := missingControllers(root); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMaxIDEndsWithTheFirstRange(t *testing.T) {
	for idMap, want := range map[string]uint32{
		"         0          0 4294967295\n":              allIDs - 1,
		"         0     100000      65536\n":              65535,
		"1000 1000 1\n0 100000 1000\n1001 101001 64535\n": 999,
	} {
		if got := maxID(idMap); got != want {
			t.Errorf("%q: got %d, want %d", idMap, got, want)
		}
	}
}
