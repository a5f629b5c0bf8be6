package nodeagent

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestBlobIsCachedAfterDiskRecovers(t *testing.T) {
	bubble(t, func(n *node) {
		synctest.Wait()
		blobs := filepath.Join(n.dir, "blobs")
		if err := os.Remove(blobs); err != nil { // so that saving fails
			t.Fatal(err)
		}
		spec := n.manager.spec(swarm.TaskSpec{})
		n.manager.assign(one(web, spec, swarm.DesiredRun))
		time.Sleep(3 * saveRetryInterval)
		synctest.Wait()

		if err := os.Mkdir(blobs, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * saveRetryInterval)
		synctest.Wait()
		if _, ok := (&keeper{dir: n.dir}).blob(spec); !ok {
			t.Error("the blob is not on disk")
		}
	})
}
