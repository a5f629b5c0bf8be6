package builds

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestMemoryCountsAsExhaustedBeforeTheOOMKillerActs(t *testing.T) {
	t.Parallel()
	privileges.Require(t, privileges.Containers)
	const limit = 512 << 20
	c := newCgroup(fmt.Sprint("/gitswarm-test-thrashing-", os.Getpid()))
	defer c.remove()
	if err := c.create(limits{memory: limit, pids: 100}); err != nil {
		t.Fatal(err)
	}
	fd, err := unix.MemfdCreate("leak", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	memory := os.NewFile(uintptr(fd), "leak")
	defer memory.Close()
	procs := filepath.Join(c.dir("memory"), builderLeaf, "cgroup.procs")

	for _, step := range []struct {
		more string
		want bool
	}{{"450M", false}, {"55M", true}} {
		leak := exec.Command("sh", "-ec", `echo $$ >"$0"; head -c "$1" /dev/zero`, procs, step.more)
		leak.Stdout = memory
		if err := leak.Run(); err != nil {
			t.Fatal(err)
		}
		// memory.stat can lag by the kernel's flush interval of 2 s, so poll as the monitor does.
		for deadline := time.Now().Add(time.Minute); c.nearlyOutOfMemory(limit) != step.want; time.Sleep(monitorInterval) {
			if time.Now().After(deadline) {
				stat, _ := os.ReadFile(c.file("memory.stat"))
				t.Fatalf("after another %s: nearlyOutOfMemory is not %t:\n%s", step.more, step.want, stat)
			}
		}
	}
}
