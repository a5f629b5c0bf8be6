package volumebackup

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNodesAreOrderedBySpace(t *testing.T) {
	for name, tt := range map[string]struct {
		free []int64 // of a, b and the volume's node v
		size int64
		want string
	}{
		"ample space keeps the order": {[]int64{100, 900, 900}, 10, "abv"},
		"tight node comes later":      {[]int64{20, 900, 900}, 10, "bav"},
		"unknown size":                {[]int64{100, 900, 900}, 0, "bav"},
		"own node before a full one":  {[]int64{5, 900, 900}, 10, "bva"},
		"silent node":                 {[]int64{unknownSpace, 900, 900}, 10, "bav"},
	} {
		candidates := []candidate{{"a", tt.free[0]}, {"b", tt.free[1]}, {"v", tt.free[2]}}
		orderBySpace(candidates, "v", tt.size)
		if got := candidates[0].node + candidates[1].node + candidates[2].node; string(got) != tt.want {
			t.Errorf("%s: order = %s, want %s", name, got, tt.want)
		}
	}
}

func TestFullNodeIsAvoided(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.setNode("n3", swarm.NodeReady)
		c.space.Store(swarm.NodeID("n2"), 3)
		c.backUp()
		c.want("nodes tried when the space is known", c.targetsOf("keep"), "n3")

		c.fail("measure", errInjected)
		b := c.backUp()
		c.want("nodes tried when it is not", c.targetsOf("keep"), "n3 n2 n3")
		c.want("stored file", c.get(fileKey(b.Node, b.ID)), "rows")

		c.fail("measure", nil)
		c.space.Store(swarm.NodeID("n1"), 3)
		c.space.Store(swarm.NodeID("n3"), 3)
		c.want("failure", c.backUp().Failure, swarm.BackupNoSpace)
	})
}

func TestFailedDumpIsNotRepeatedForAnotherNode(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.fail("dump", errInjected)
		c.backUp()
		c.want("dumps", c.targetsOf("dump"), "t1@n1")
	})
}

func TestBackupBesideItsVolumeMovesWhenItCan(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.setNode("n2", swarm.NodeDown)
		id := c.backUp().ID
		c.advance(scheduleInterval)
		c.setNode("n2", swarm.NodeReady)
		c.fail("read", errInjected)
		c.advance(3 * scheduleInterval)
		c.want("attempts", c.targetsOf("read"), "n1")
		c.want("file after a failed copy", c.get("n1/"+id), "rows")

		c.fail("read", nil)
		c.advance(failureBackoff)
		c.want("node", c.lastBackup().Node, swarm.NodeID("n2"))
		c.want("files", c.get("n1/"+id)+"|"+c.get("n2/"+id), "|rows")
	})
}

func TestRetentionSparesLastReadableBackup(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "", 1), func(c *cluster) {
		c.setNode("n3", swarm.NodeDown)
		c.seed("1")
		c.seed("2")
		c.seed("3", func(b *swarm.Backup) { b.Node = "n3" })
		c.advance(scheduleInterval)
		c.want("files while the newest is unreachable", c.get("n2/1")+"|"+c.get("n2/2"), "|backup 2")
		c.setNode("n3", swarm.NodeReady)
		c.advance(scheduleInterval)
		c.want("file once it is back", c.get("n2/2"), "")
	})
}

func TestRetentionSparesBackupThatIsBeingRestored(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "", 1), func(c *cluster) {
		c.seed("1")
		c.seed("2")
		c.seed("3")
		c.restore("1", "")
		c.advance(scheduleInterval)
		c.wantBackups("1", "3")
	})
}

func TestFailedRecordsAreBounded(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.fail("remove", errInjected)
		for i := range 30 {
			c.seed(fmt.Sprint(10+i), func(b *swarm.Backup) { b.Problem = "failed" })
		}
		c.advance(scheduleInterval)
		c.want("records", len(c.Backups()), maxFailedRecords+1)
	})
}

func TestSlowNodeDoesNotBlockSchedule(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "* * * * *", 1), func(c *cluster) {
		c.seed("0")
		c.seed("1")
		c.block("remove")
		c.advance(2*time.Minute + time.Second)
		c.want("newest backup", c.lastBackup().ID, "20000101-000200")
	})
}

func TestBackupsLeaveANodeThatIsBeingRemoved(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.setNode("n3", swarm.NodeReady)
		c.seed("1")
		c.seed("2")
		c.do(store.Command{By: "ana", PutNode: &swarm.Node{ID: "n2", Availability: swarm.NodeDrained}})
		c.advance(scheduleInterval)
		c.want("copies after a drain", c.targetsOf("keep"), "")

		c.fail("read", errInjected)
		c.do(store.Command{By: "ana", PutNode: &swarm.Node{ID: "n2", Labels: map[string]string{removal.Label: "true"}}})
		c.advance(scheduleInterval)
		c.want("node after a failed copy", c.lastBackup().Node, swarm.NodeID("n2"))

		c.fail("read", nil)
		c.advance(time.Minute)
		c.want("node", c.lastBackup().Node, swarm.NodeID("n3"))
		c.want("files", c.get("n2/1")+"|"+c.get("n3/1")+"|"+c.get("n3/2"), "|backup 1|backup 2")
	})
}
