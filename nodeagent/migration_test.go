package nodeagent

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/migrate/migrationlock"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestContainerWaitsForDataFromDocker(t *testing.T) {
	bubble(t, func(n *node) {
		lockFile := migrationlock.File(n.dir, "shop")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(os.MkdirAll(filepath.Dir(lockFile), 0o700))
		must(atomicfile.WriteFile(lockFile, []byte(`{"phase":"stopping"}`)))
		spec := n.manager.spec(swarm.TaskSpec{Image: "db:1", Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}})
		n.manager.assign(one(web, spec, swarm.DesiredRun))
		time.Sleep(time.Second)
		n.told("pull db:1", `create shop/web.1.a in "/netns/shop/web.1.a"`)
		n.is(web, "prepared, is waiting for `gitswarm import move shop` to copy its data from Docker")

		must(atomicfile.WriteFile(lockFile, []byte(`{"phase":"starting"}`)))
		time.Sleep(2 * startPollInterval)
		synctest.Wait()
		n.told("start shop/web.1.a")
		n.is(web, "healthy")
	})
}
