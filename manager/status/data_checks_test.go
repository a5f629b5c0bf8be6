package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

// estate is a cluster with the nodes w1 to w3. Service shop/db has run on w1 for a month, with
// volume shop/data and a daily dump at 03:00.
type estate struct {
	Snapshot
	contents map[swarm.Digest]*swarm.Stack
}

func newEstate() *estate {
	e := &estate{contents: map[swarm.Digest]*swarm.Stack{}}
	e.Now, e.NextRun = noon, cron.Next
	e.Content = func(d swarm.Digest) (*swarm.Stack, bool) { return e.contents[d], e.contents[d] != nil }
	for _, name := range []string{"w1", "w2", "w3"} {
		e.Nodes = append(e.Nodes, swarm.Node{ID: swarm.NodeID(name), State: swarm.NodeReady, Availability: swarm.NodeActive})
	}
	month := 30 * 24 * time.Hour
	e.Stacks = []swarm.StackRecord{{Name: "shop"}}
	e.deploy(month, &swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres, Schedule: "0 3 * * *"})
	e.Volumes = []swarm.KeptVolume{{ID: "shop/data", Node: "w1", Created: noon.Add(-month)}}
	e.Tasks = map[swarm.StackName][]swarm.Task{"shop": {{
		ID: "shop/db.1.a", Service: "shop/db", Slot: 1, Node: "w1", Desired: swarm.DesiredRun, Created: noon.Add(-month),
		Status: swarm.TaskStatus{State: swarm.TaskHealthy, Healthy: noon.Add(-month)},
	}}}
	return e
}

func (e *estate) render(policy *swarm.BackupPolicy) swarm.Rendered {
	digest := swarm.Digest(rune('a' + len(e.contents)))
	db := swarm.Service{Name: "db", Mode: swarm.Replicated, Replicas: 1, Backup: policy}
	db.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
	e.contents[digest] = &swarm.Stack{Name: "shop", Services: []swarm.Service{db}}
	return swarm.Rendered{Content: digest}
}

func (e *estate) deploy(ago time.Duration, policy *swarm.BackupPolicy) {
	r, to, at := &e.Stacks[0], e.render(policy), noon.Add(-ago)
	r.Head, r.Accepted, r.Healthy = to, to, to
	r.Rollout = swarm.Rollout{ID: r.Rollout.ID + 1, To: to, Phase: swarm.PhaseHealthy, Began: at, Over: at}
	r.History = slices.Insert(r.History, 0, swarm.Ended{ID: r.Rollout.ID, To: to, Phase: swarm.PhaseHealthy, Began: at, Over: at})
}

func (e *estate) db() *swarm.Service { return &e.contents[e.Stacks[0].Healthy.Content].Services[0] }

// backup adds a successful backup on w2. Backups must be added oldest first.
func (e *estate) backup(ago time.Duration) *swarm.Backup {
	began := noon.Add(-ago)
	e.Backups = append(e.Backups, swarm.Backup{
		Volume: "shop/data", ID: swarm.NewBackupID(began), Service: "shop/db", From: "w1", Node: "w2", Began: began, Ended: began.Add(time.Second),
	})
	return &e.Backups[len(e.Backups)-1]
}

func (e *estate) standby(age time.Duration) *swarm.StandbyCopy {
	e.db().Standby = &swarm.StandbyPolicy{Interval: time.Minute}
	e.Volumes[0].Standby = swarm.StandbyCopy{Node: "w3", Taken: noon.Add(-age), Policy: *e.db().Standby}
	return &e.Volumes[0].Standby
}

func (e *estate) restore(phase swarm.RestorePhase, ago time.Duration) *swarm.Restore {
	e.Restores = append(e.Restores, swarm.Restore{Volume: "shop/data", ID: swarm.NewBackupID(noon.Add(-ago)), Backup: "B", Service: "shop/db", Phase: phase, Since: noon.Add(-ago)})
	return &e.Restores[len(e.Restores)-1]
}

func (e *estate) target() {
	e.BackupTargets = []swarm.BackupTarget{{Name: "s3", Default: true, Created: noon.Add(-99 * time.Hour)}}
	e.StateBackups = []swarm.StateBackup{{Target: "s3", Taken: noon.Add(-time.Minute)}}
}

func (e *estate) down(node int) {
	e.Nodes[node-1].State, e.Nodes[node-1].Since = swarm.NodeDown, noon.Add(-time.Minute)
}

func TestDataChecks(t *testing.T) {
	const h = time.Hour
	for name, tt := range map[string]struct {
		arrange func(*estate)
		events  string // of the failing checks
		text    string // part of the status page's problems
	}{
		"fresh backup":                {func(e *estate) { e.backup(9 * h) }, "", ""},
		"never attempted":             {func(*estate) {}, "backup-overdue", "there is no usable backup"},
		"missed":                      {func(e *estate) { e.backup(33 * h) }, "backup-overdue", "the newest backup is 33h old"},
		"within the grace period":     {func(e *estate) { e.backup(33 * h); e.Now = noon.Add(-8*h - time.Minute) }, "", ""},
		"hung":                        {func(e *estate) { e.backup(33 * h); e.backup(9 * h).Ended = time.Time{} }, "backup-overdue", "has been running for 9h"},
		"hung before the next is due": {func(e *estate) { e.backup(9 * h); e.backup(h / 2).Ended = time.Time{} }, "backup-overdue", "running for 30m"},
		"only another cluster's": {func(e *estate) {
			e.BackupTargets = []swarm.BackupTarget{{Name: "s3", ReadOnly: true}}
			b := e.backup(h)
			b.Node, b.Offsite = "", swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
		}, "backup-overdue", "overdue"},
		"no schedule": {func(e *estate) { e.db().Backup.Schedule = "" }, "backup-overdue", `schedule "@daily"`},
		"policy just added": {func(e *estate) {
			policy := e.db().Backup
			e.db().Backup = nil
			e.deploy(time.Minute, policy)
		}, "", ""},
		"a deploy does not hide it": {func(e *estate) { e.deploy(time.Minute, e.db().Backup) }, "backup-overdue", "overdue"},
		"schedule just tightened": {func(e *estate) {
			e.backup(9 * h)
			e.deploy(time.Minute, &swarm.BackupPolicy{Volume: "data", Schedule: "@hourly"})
		}, "", ""},
		"a rolled-back commit removed the policy": {func(e *estate) {
			r, bad := &e.Stacks[0], e.render(nil)
			r.Accepted, r.Rollout.To, r.Rollout.Phase = bad, bad, swarm.PhaseRolledBack
		}, "backup-overdue", "overdue"},
		"policy removed": {func(e *estate) { e.backup(h).Problem = "exited 1"; e.deploy(h, nil) }, "", ""},
		"failed": {func(e *estate) { e.backup(9 * h); e.backup(3 * h).Problem = "exited 1" },
			"backup-failed", "not backed up (failed 2h ago; the newest backup is 9h old): exited 1"},
		"failed and being retried": {func(e *estate) {
			e.backup(9 * h)
			e.backup(3 * h).Problem = "exited 1"
			e.backup(0).Ended = time.Time{}
		}, "backup-failed", "exited 1"},
		"recovered": {func(e *estate) { e.backup(9 * h).Problem = "exited 1"; e.backup(3 * h) }, "", ""},
		"canceled": {func(e *estate) {
			e.backup(9 * h)
			b := e.backup(h)
			b.Problem, b.Failure = "canceled", swarm.BackupCanceled
		}, "", ""},
		"beside its volume": {func(e *estate) { e.backup(h).Node = "w1" }, "backup-at-risk", "the volume's own node"},
		"single node by choice": {func(e *estate) {
			e.backup(h).Node, e.Nodes, e.db().Backup.Target = "w1", e.Nodes[:1], swarm.NoBackupTarget
		}, "", ""},
		"on a lost node": {func(e *estate) { e.backup(h); e.down(2) }, "backup-at-risk", "only on w2, which is down"},
		"on a lost node and off-site": {func(e *estate) {
			e.target()
			e.backup(h).Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
			e.down(2)
		}, "", ""},
		"upload failed and the next is pending": {func(e *estate) {
			e.target()
			e.backup(2 * h).Offsite = swarm.OffsiteCopy{Target: "s3", Problem: "connection refused"}
			e.backup(time.Minute).Offsite.Target = "s3"
		}, "backup-failed", "not uploaded to s3 (there is no off-site copy): connection refused"},
		"unknown target": {func(e *estate) { e.backup(h); e.db().Backup.Target = "gone" }, "backup-failed", "target gone does not exist"},
		"drill failed": {func(e *estate) {
			e.backup(9 * h).Drill = swarm.Drill{Began: noon.Add(-8 * h), Ended: noon.Add(-8 * h), Problem: "no such table"}
			e.backup(h)
		}, "drill-failed", "no such table"},
		"a later drill passed": {func(e *estate) {
			e.backup(9 * h).Drill = swarm.Drill{Began: noon.Add(-8 * h), Ended: noon.Add(-8 * h), Problem: "no such table"}
			e.backup(h).Drill = swarm.Drill{Began: noon, Ended: noon}
		}, "", ""},
		"drill never runs":                        {func(e *estate) { e.db().Backup.Verify.Every = 24 * h; e.backup(57 * h); e.backup(9 * h) }, "backup-overdue", "restore drill is overdue"},
		"drill in progress":                       {func(e *estate) { e.backup(h); e.restore(swarm.RestoreLoading, 0).Staging.Drill = true }, "", ""},
		"restoring":                               {func(e *estate) { e.backup(h); e.restore(swarm.RestoreLoading, 0) }, "restoring", "being restored from backup B"},
		"restoring without a policy":              {func(e *estate) { e.deploy(h, nil); e.restore(swarm.RestoreLoading, 0) }, "restoring", "being restored"},
		"restore failed, then a scheduled backup": {func(e *estate) { e.restore(swarm.RestoreFailed, 2*h).Problem = "exited 3"; e.backup(h) }, "restore-failed", "exited 3"},
		"restore failed, then a manual backup":    {func(e *estate) { e.restore(swarm.RestoreFailed, 2*h); e.backup(h).By = "ana" }, "", ""},
		"restore failed, then one succeeded":      {func(e *estate) { e.backup(3 * h); e.restore(swarm.RestoreFailed, 2*h); e.restore(swarm.RestoreDone, h) }, "", ""},
		"restore canceled": {func(e *estate) {
			e.backup(3 * h)
			e.restore(swarm.RestoreFailed, h).Staging.Failure = swarm.RestoreCanceled
		}, "", ""},
		"fresh standby":       {func(e *estate) { e.backup(h); e.standby(time.Minute) }, "", ""},
		"standby sync hangs":  {func(e *estate) { e.backup(h); e.standby(9 * time.Minute) }, "standby-stale", "on w3 is 9m old"},
		"standby sync failed": {func(e *estate) { e.backup(h); e.standby(time.Minute).Problem = "disk full" }, "standby-stale", "disk full"},
		"standby node down":   {func(e *estate) { e.backup(h); e.standby(time.Minute); e.down(3) }, "standby-stale", "w3, which is down"},
		"move waits for a dump": {func(e *estate) {
			e.backup(h)
			e.backup(10 * time.Minute).Ended = time.Time{}
			e.standby(5 * time.Minute)
			e.Volumes[0].Move = &swarm.VolumeMove{To: "w3", Synced: true, Precopy: true}
		}, "standby-stale", "which waits for a running backup"},
		"node lost during the switch of a restore": {func(e *estate) {
			e.backup(h)
			e.restore(swarm.RestoreSwitching, 0).To = "w1"
			e.down(1)
		}, "restoring", "waiting for w1, which is down; to fail over or to restore on another node, cancel the restore"},
		"failed over": {func(e *estate) {
			e.backup(h)
			e.standby(0)
			e.Volumes[0].Failover = swarm.Failover{From: "w2", To: "w1", At: noon.Add(-h), Loss: 44100 * time.Millisecond}
		}, "failover", "up to 45s of writes were lost"},
		"state backup failed": {func(e *estate) {
			e.backup(h).Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
			e.target()
			e.StateBackups[0].Problem = "denied"
		}, "backup-failed", "the backup to s3 failed"},
		"state backup missing": {func(e *estate) {
			e.backup(h).Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
			e.target()
			e.StateBackups = nil
		}, "backup-overdue", "there is none yet"},
		"state backup hidden from a bound caller": {func(e *estate) {
			e.backup(h).Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
			e.target()
			e.StateBackups, e.Restricted = nil, true
		}, "", ""},
	} {
		e := newEstate()
		tt.arrange(e)
		var events, texts []string
		for _, c := range e.DataChecks() {
			if c.failing() {
				events = append(events, string(c.Event))
			}
		}
		for _, p := range e.dataProblems() {
			if texts = append(texts, p.Text); p.Action.command == "" {
				t.Errorf("%s: %q suggests no command", name, p.Text)
			}
		}
		if got := strings.Join(events, " "); got != tt.events || !strings.Contains(strings.Join(texts, "\n"), tt.text) {
			t.Errorf("%s: got events %q and problems %q, want %q and %q", name, got, texts, tt.events, tt.text)
		}
	}
}

func TestNewestCopySkipsWhatCannotBeUsed(t *testing.T) {
	e := newEstate()
	e.backup(9 * time.Hour).Node = "w3"
	e.backup(5 * time.Hour).Drill = swarm.Drill{Ended: noon, Problem: "corrupt"}
	e.backup(4 * time.Hour)
	e.backup(3 * time.Hour).Problem = "exited 1"
	e.standby(time.Minute).Node = "w2"
	expect := func(kind, where string, age time.Duration) {
		t.Helper()
		got := e.VolumeOf(e.Volumes[0]).Protection.Newest
		if got == nil || got.Kind != kind || got.Where != where || noon.Sub(got.Taken) != age {
			t.Errorf("newest copy = %+v, want a %s on %s that is %s old", got, kind, where, age)
		}
	}
	expect("standby", "w2", time.Minute)
	e.Volumes[0].Standby = swarm.StandbyCopy{}
	expect("backup", "w2", 4*time.Hour)
	e.Backups[1].Node = "w3"
	e.down(2)
	expect("backup", "w3", 9*time.Hour)
}

func TestStackIsNotHealthyDuringOrAfterAFailedRestore(t *testing.T) {
	for phase, want := range map[swarm.RestorePhase]Runtime{
		swarm.RestorePreparing: RuntimeDegraded, swarm.RestoreFailed: RuntimeDegraded, swarm.RestoreDone: RuntimeHealthy,
	} {
		e := newEstate()
		e.restore(phase, time.Minute)
		if got := New(e.Snapshot).Stacks[0].Runtime; got != want {
			t.Errorf("phase %s: the stack is %s, want %s", phase, got, want)
		}
	}
}

func TestProtectionWarnings(t *testing.T) {
	e := newEstate()
	e.db().Backup.Target, e.db().Standby = "s3", &swarm.StandbyPolicy{Interval: time.Minute, MaxDataLoss: time.Hour}
	e.db().Constraints = []string{"node.id==w1"}
	stack := e.contents[e.Stacks[0].Healthy.Content]
	if got := e.ProtectionWarnings(stack); len(got) != 3 {
		t.Errorf("got %v, want warnings about the target, the second node and the managers", got)
	}
	e.target()
	e.db().Constraints = nil
	for i := range e.Nodes {
		e.Nodes[i].Role = swarm.RoleManager
	}
	if got := e.ProtectionWarnings(stack); len(got) != 0 {
		t.Errorf("got %v, want no warnings", got)
	}
}

func TestVolumeOfARemovedReplicaIsNotTakenForTheData(t *testing.T) {
	e := newEstate()
	e.backup(time.Hour)
	e.Volumes = slices.Insert(e.Volumes, 0, swarm.KeptVolume{ID: "shop/data", Node: "w2", Created: noon.Add(-time.Hour)})
	if problems := e.ProtectionOf(e.Stacks[0])[0].Problems; len(problems) > 0 {
		t.Errorf("problems = %v, although the backup is on another node than the data", problems)
	}
	e.Nodes[0].State = swarm.NodeDown
	if lost := e.lostVolumeProblems(); len(lost) != 1 || lost[0].Advice == nil {
		t.Errorf("problems after the loss of w1 = %+v, want one with advice", lost)
	}
	e.db().Mode = swarm.Global
	if lost := e.lostVolumeProblems(); len(lost) > 0 {
		t.Errorf("problems of a global service = %+v, want none", lost)
	}
}

func TestBackupThatFailedItsDrillIsOfferedBeforeAnEmptyVolume(t *testing.T) {
	e := newEstate()
	e.backup(time.Hour).Drill.Problem = "the query returned 0"
	if option := e.recoveryOptions(e.Volumes[0])[0]; !strings.HasSuffix(option.Command, " "+e.Backups[0].ID) {
		t.Errorf("option = %+v, want a restore of that backup", option)
	}
}

func TestMoveToNodeOfBackupLeavesTimeToRelocateIt(t *testing.T) {
	e := newEstate()
	e.backup(9 * time.Hour)
	e.Volumes[0].Node, e.Volumes[0].Stamp.Since = "w2", noon
	var due time.Time
	for _, c := range e.DataChecks() {
		if c.Event == swarm.NewsBackupAtRisk {
			due = c.NotBefore
		}
	}
	if want := noon.Add(relocationGrace); !due.Equal(want) {
		t.Errorf("the alert is due at %s, want %s", due, want)
	}
}

func TestPendingApprovalIsListedBeforeDataWarnings(t *testing.T) {
	e := newEstate()
	e.backup(time.Hour).Node = "w1"
	e.Stacks[0].Reread = &swarm.Reread{Plan: "p-1"}
	if got := e.problems(make([]Stack, 1)); len(got) != 2 || got[0].Kind != "ASK" || got[1].Kind != "WARN" {
		t.Errorf("problems = %+v, want ASK and then WARN", got)
	}
}

func TestNoBackupIsSuggestedThatCannotBeMade(t *testing.T) {
	for want, arrange := range map[string]func(*estate){
		"gitswarm volume backup shop/data": func(e *estate) { e.down(2) },
		"gitswarm start shop":              func(e *estate) { e.down(2); e.Stacks[0].Stop.At = noon },
		"gitswarm node ls":                 func(e *estate) { e.down(2); e.down(1) },
	} {
		e := newEstate()
		e.backup(33 * time.Hour)
		arrange(e)
		var got []string
		for _, p := range e.dataProblems() {
			got = append(got, p.Action.command)
		}
		if !slices.Equal(got, []string{want, want}) {
			t.Errorf("got %q, want %q for both the overdue and the lost backup", got, want)
		}
	}
}

func TestVolumeWithoutAPolicyShowsItsNewestBackup(t *testing.T) {
	e := newEstate()
	e.deploy(2*time.Hour, nil)
	if got := e.VolumeOf(e.Volumes[0]).Protection; got != nil {
		t.Errorf("without backups, the protection is %+v", got)
	}
	want := e.backup(time.Hour).ID
	if got := e.VolumeOf(e.Volumes[0]).Protection; got == nil || got.Newest == nil || got.Newest.ID != want || len(got.Problems) > 0 {
		t.Errorf("the protection is %+v, want backup %s and no problems", got, want)
	}
}
