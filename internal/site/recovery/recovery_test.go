package recovery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/swarm"
)

var began = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func offsiteBackup(id string) swarm.Backup {
	at := began.Add(-time.Hour)
	return swarm.Backup{Volume: "shop/data", ID: id, Node: "other", Began: at, Ended: at, Offsite: swarm.OffsiteCopy{Target: "s3", Uploaded: at}}
}

// lostSite has one volume on a lost node, with two off-site backups and a newer local one.
func lostSite() Input {
	local := offsiteBackup("3")
	local.Offsite = swarm.OffsiteCopy{}
	awaited := swarm.NodeDescription{Volumes: &swarm.VolumeReport{Awaited: true, OfWorker: true}}
	return Input{
		Now: began.Add(time.Minute), Recovery: swarm.SiteRecovery{Began: began, After: began.Add(10 * time.Second)},
		Nodes:   []swarm.Node{{ID: "new", State: swarm.NodeReady}, {ID: "old", State: swarm.NodeDown, Description: awaited}, {ID: "other", State: swarm.NodeDown}},
		Targets: []swarm.BackupTarget{{Name: "s3"}},
		Volumes: []Facts{{
			ID: "shop/data", Mounted: true, Records: []swarm.KeptVolume{{ID: "shop/data", Node: "old"}},
			Backups: []swarm.Backup{offsiteBackup("1"), offsiteBackup("2"), local},
		}},
	}
}

func windowUntil(until time.Time, damage string) []continuous.Window {
	return []continuous.Window{{
		Volume: "shop/data", ID: "window-1", Target: "s3", Bases: []continuous.Base{{}}, Uploaded: continuous.Mark{Time: until}, Damage: damage,
	}}
}

func attempts(n int, phase swarm.RestorePhase, failure swarm.RestoreFailure) (all []swarm.Restore) {
	for i := range n {
		all = append(all, swarm.Restore{ID: fmt.Sprint(i), Backup: "2", Phase: phase, Since: began, Staging: swarm.Staging{Began: began, Failure: failure}})
	}
	return all
}

func TestDecide(t *testing.T) {
	returned := swarm.Node{ID: "old", State: swarm.NodeReady}
	for _, c := range []struct {
		claim         string
		change        func(*Input, *Facts)
		state         State
		start, remedy string
	}{
		{"the newest readable backup is restored", func(*Input, *Facts) {}, Pending, "2", ""},
		{"a newer backup on a surviving node wins", func(in *Input, _ *Facts) { in.Nodes[2].State = swarm.NodeReady }, Pending, "3", ""},
		{"a newer recovery window wins", func(_ *Input, v *Facts) { v.Windows = windowUntil(began, "") }, Pending, "window-1", ""},
		{"an older one does not", func(_ *Input, v *Facts) { v.Windows = windowUntil(began.Add(-2*time.Hour), "") }, Pending, "2", ""},
		{"nor does a damaged one", func(_ *Input, v *Facts) { v.Windows = windowUntil(began, "a chunk is missing") }, Pending, "2", ""},
		{"a window's newest point must be listed first", func(in *Input, v *Facts) {
			in.Recovery.Unlisted, v.Backups, v.Windows = []string{"s3"}, nil, windowUntil(began, "")
		}, Waiting, "", "volume restore"},
		{"nodes get time to reconnect", func(in *Input, _ *Facts) { in.Now = began }, Pending, "", ""},
		{"any worker may have newer data", func(in *Input, _ *Facts) {
			in.Now, in.Nodes[1].Description, in.Nodes[2].Description = began, swarm.NodeDescription{}, in.Nodes[1].Description
		}, Pending, "", ""},
		{"nothing waits for the old managers", func(in *Input, _ *Facts) { in.Now, in.Nodes[1].Description.Volumes.OfWorker = began, false }, Pending, "2", ""},
		{"a returned node keeps its data", func(in *Input, _ *Facts) { in.Nodes[1] = returned }, Resolved, "", ""},
		{"a node that returned without the files does not count", func(in *Input, v *Facts) {
			in.Nodes[1], v.Records[0].Fault = returned, swarm.VolumeMissing
		}, Pending, "2", ""},
		{"a surviving standby copy is not overruled", func(in *Input, v *Facts) {
			in.Nodes[2].State, v.Records[0].Standby = swarm.NodeReady, swarm.StandbyCopy{Node: "other", Taken: began.Add(-2 * time.Hour)}
		}, Waiting, "", "volume restore shop/data standby --node other"},
		{"files on a reinstalled host are not overruled", func(in *Input, _ *Facts) {
			in.Nodes[0].Description.Volumes = &swarm.VolumeReport{Copies: []swarm.VolumeCopy{{ID: "shop/data", Stamp: swarm.VolumeStamp{UID: "u"}}}}
		}, Waiting, "", "volume restore shop/data found --node new"},
		{"a newer copy that a move left is not overruled", func(_ *Input, v *Facts) {
			v.Former = []swarm.KeptVolume{{ID: "shop/data", Node: "new", Move: &swarm.VolumeMove{To: "old", Ended: began.Add(-time.Minute)}}}
		}, Waiting, "", "volume restore shop/data moved"},
		{"a target is listed first", func(in *Input, _ *Facts) { in.Recovery.Unlisted = []string{"s3"} }, Waiting, "", "volume restore"},
		{"an unrelated target delays nothing", func(in *Input, _ *Facts) { in.Recovery.Unlisted = []string{"nas"} }, Pending, "2", ""},
		{"a volume without a backup waits", func(_ *Input, v *Facts) { v.Backups = v.Backups[2:] }, Waiting, "", "volume abandon shop/data"},
		{"a global service without a backup starts", func(_ *Input, v *Facts) { v.Backups, v.PerNode = nil, true }, Resolved, "", ""},
		{"a global service with a backup is restored", func(_ *Input, v *Facts) { v.PerNode = true }, Pending, "2", ""},
		{"a volume waits for its stack", func(_ *Input, v *Facts) { v.Mounted, v.Records[0].Created = false, began }, Waiting, "", "git"},
		{"a volume that was not in use does not wait", func(_ *Input, v *Facts) { v.Mounted = false }, Resolved, "", ""},
		{"a released volume is left alone", func(_ *Input, v *Facts) { v.Records = nil }, Resolved, "", ""},
		{"a later node failure restores nothing", func(_ *Input, v *Facts) { v.Done = true }, Resolved, "", ""},
		{"a missing node is retried", func(_ *Input, v *Facts) {
			v.Refusals = map[swarm.SlotSet]Refusal{"": {Since: began, Text: "x", NoNode: true}}
		}, Waiting, "2", "joins"},
		{"a lasting refusal fails", func(_ *Input, v *Facts) { v.Refusals = map[swarm.SlotSet]Refusal{"": {Since: began, Text: "x"}} }, Failed, "2", "volume restore"},
		{"a running restore is not repeated", func(_ *Input, v *Facts) { v.Restores = attempts(1, swarm.RestoreLoading, "") }, Restoring, "", ""},
		{"a finished restore ends it", func(_ *Input, v *Facts) { v.Restores = attempts(1, swarm.RestoreDone, "") }, Restored, "", ""},
		{"a restore from before the loss does not count", func(_ *Input, v *Facts) {
			v.Restores = attempts(1, swarm.RestoreDone, "")
			v.Restores[0].Staging.Began = began.Add(-time.Hour)
		}, Pending, "2", ""},
		{"a failure is retried with the same backup", func(_ *Input, v *Facts) { v.Restores = attempts(2, swarm.RestoreFailed, "") }, Pending, "2", ""},
		{"three failures are final", func(_ *Input, v *Facts) { v.Restores = attempts(3, swarm.RestoreFailed, "") }, Failed, "", "volume restore"},
		{"interruptions are not failures", func(_ *Input, v *Facts) {
			v.Restores = attempts(5, swarm.RestoreFailed, swarm.RestoreInterrupted)
		}, Pending, "2", ""},
		{"a canceled restore is not retried", func(_ *Input, v *Facts) {
			v.Restores = attempts(1, swarm.RestoreFailed, swarm.RestoreCanceled)
		}, Failed, "", "volume restore"},
	} {
		t.Run(c.claim, func(t *testing.T) {
			in := lostSite()
			c.change(&in, &in.Volumes[0])
			plan, start := Decide(in), ""
			if len(plan.Start) > 0 {
				start = plan.Start[0].ID
			}
			if v := plan.Volumes[0]; v.State != c.state || start != c.start || !strings.Contains(v.Remedy, c.remedy) {
				t.Errorf("got %+v and start %q, want %s, start %q and remedy %q", v, start, c.state, c.start, c.remedy)
			}
			if lost := c.state != Restored && c.state != Resolved; lost != (len(plan.Lost) == 1) {
				t.Errorf("lost volumes are %v in state %s", plan.Lost, c.state)
			}
		})
	}
}

func TestConstraintsAreMetOnlyByReadyNodes(t *testing.T) {
	service := swarm.Service{Constraints: []string{"node.labels.db==yes"}}
	nodes := []swarm.Node{{ID: "new", State: swarm.NodeReady}, {ID: "old", State: swarm.NodeDown, Labels: map[string]string{"db": "yes"}}}
	if !LacksNode(service, nodes) {
		t.Error("a lost node meets the constraint")
	}
	if nodes[1].State = swarm.NodeReady; LacksNode(service, nodes) {
		t.Error("a ready node with the label does not meet the constraint")
	}
}
