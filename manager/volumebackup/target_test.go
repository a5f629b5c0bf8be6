package volumebackup

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
)

func TestBackupIgnoresAReceiverThatGaveTheVolumeBack(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		before, policy := c.backUp(), dumps()
		policy.Volume = string(before.Volume)
		c.deploy("data", policy)
		record, _ := c.Store.View().Stack("data")
		withdraw := store.JointUpdate{Stack: "data", Version: record.Version, Rollout: record.Rollout.ID, Withdraw: true}
		c.do(store.Command{UpdateJoints: &store.UpdateJoints{Stacks: []store.JointUpdate{withdraw}}})
		all, err := (&term{contents: c.loadStack}).targets(c.Context(), c.Store.View())
		if err != nil || len(all) != 1 || all[0].service != before.Service {
			c.Errorf("got %d targets, %v; want only %s", len(all), err, before.Service)
		}
	})
}
