package builds

import (
	"path/filepath"
	"runtime"
	"slices"
	"testing"
)

func TestOneCPUIsLeftOutUnlessTheQuotaNeedsIt(t *testing.T) {
	for _, c := range []struct {
		all, want []int
		quota     float64
	}{
		{all: []int{0}, want: []int{0}},
		{all: []int{2, 3, 6}, want: []int{3, 6}},
		{all: []int{0, 1}, quota: 1, want: []int{1}},
		{all: []int{0, 1}, quota: 1.5, want: []int{0, 1}},
	} {
		if got := buildCPUs(c.all, c.quota); !slices.Equal(got, c.want) {
			t.Errorf("CPUs %v with a quota of %g: got %v, want %v", c.all, c.quota, got, c.want)
		}
	}
}

func TestBuildCannotWidenItsCPUAffinity(t *testing.T) {
	if runtime.NumCPU() < 2 || !hasController("cpuset") {
		t.Skip("needs two CPUs and the cpuset controller")
	}
	count := filepath.Join(t.TempDir(), "count")
	runLimited(t, "taskset -c $(cat /sys/devices/system/cpu/online) nproc >"+count)
	if got, want := readValue(count, ""), int64(runtime.NumCPU()-1); got != want {
		t.Errorf("the build can use %d CPUs, want %d", got, want)
	}
}
