package dbdump

import (
	"os/exec"
	"testing"
)

// /proc and /dev stand in for two volumes.
func TestRestoreRequiresTheDataOnTheRestoredVolume(t *testing.T) {
	for _, test := range []struct {
		data  string
		paths []string
		ok    bool
	}{
		{"/proc/1", []string{"/dev", "/proc"}, true},
		{"/proc/1", []string{"/dev"}, false},
		{"/dev/pts", []string{"/dev"}, false}, // another mount hides that part
		{"/proc/1", nil, false},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", common+`expect_volume "$1"`, "postgres", test.data)
		cmd.Env = []string{VolumeEnv(test.paths)}
		if output, err := cmd.CombinedOutput(); (err == nil) != test.ok {
			t.Errorf("data in %s, volume at %q: %v: %s", test.data, test.paths, err, output)
		}
	}
}
