package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestBoxRemovesTheCgroupOfAnInterruptedRuntimeTrial(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	b, err := newBox(t.TempDir(), "host", "", 0)
	if err != nil {
		t.Fatal(err)
	}
	hierarchy := filepath.Join(cgroupRoot, "pids")
	if _, err := os.Stat(hierarchy); err != nil { // cgroup v2
		hierarchy = cgroupRoot
	}
	name := fmt.Sprint("gitswarm-try-", b.pid())
	group := filepath.Join(hierarchy, name)
	if err := errors.Join(os.Mkdir(group, 0o755), os.Mkdir(fmt.Sprintf("/proc/%d/root/run/%s", b.pid(), name), 0o700)); err != nil {
		t.Error(err)
	}
	b.close()
	if os.Remove(group) == nil {
		t.Errorf("%s was left behind", group)
	}
}
