package machine

import (
	"slices"
	"testing"
)

func TestOnlyTheWarningsOfDoctorAreRepeated(t *testing.T) {
	report := "ok    kernel   6.1, no warning\nwarn  cgroups  cgroup v2 has no memory controller  → reboot\n      a detail\n"
	want := []string{"cgroups cgroup v2 has no memory controller → reboot"}
	if got := doctorWarnings(report); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
