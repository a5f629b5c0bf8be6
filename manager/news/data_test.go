package news

import (
	"maps"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDataCheckAlertsOnceAndRecovers(t *testing.T) {
	check := func(volume swarm.VolumeID, event swarm.NotificationEvent) status.DataCheck {
		return status.DataCheck{Kind: status.CheckBackup, Stack: "shop", Volume: volume, Event: event, Text: "not backed up", Cause: "password=x", Command: "fix"}
	}
	failed := []status.DataCheck{check("shop/data", swarm.NewsBackupFailed)}
	notified := map[string]string{}
	for i, step := range []struct {
		cluster Situation
		want    string
	}{
		{Situation{Data: []status.DataCheck{check("shop/data", swarm.NewsHealthy)}}, ""},
		{Situation{Data: failed}, "volume shop/data: not backed up; run: fix\nrun `gitswarm status` for details"},
		{Situation{Data: failed}, ""},
		{Situation{Data: []status.DataCheck{check("shop/data", "")}}, ""},
		{Situation{DataIncomplete: true}, ""},
		{Situation{Data: failed}, ""},
		{Situation{Data: []status.DataCheck{check("shop/data", swarm.NewsHealthy)}}, "backups of volume shop/data succeed again"},
		{
			Situation{Data: append(failed, check("shop/files", swarm.NewsBackupFailed))},
			"volumes shop/data and shop/files: backups failed; run: gitswarm status\n" +
				"  shop/data: not backed up; run: fix\n  shop/files: not backed up; run: fix\nrun `gitswarm status` for details",
		},
	} {
		step.cluster.Now = time.Unix(int64(i), 0)
		states, found, _ := Find(step.cluster, notified)
		maps.Copy(notified, states)
		got := ""
		if len(found) > 0 {
			got = Compose(swarm.Outbox{News: found}, false).Text()
		}
		if got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
