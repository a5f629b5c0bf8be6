package recoverypoint

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

type failingBackups struct{}

func (failingBackups) BeginRecoveryPoint(context.Context, swarm.VolumeID, string) (swarm.Backup, error) {
	return swarm.Backup{}, errors.New("disk full")
}

func migratingStack(version swarm.Digest) *swarm.Stack {
	data := swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}}
	web := swarm.TaskSpec{Follows: map[string]swarm.Digest{"web.pre_start[0]": version}}
	policy := &swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}
	return &swarm.Stack{Name: "shop", Services: []swarm.Service{
		{Name: "db", Spec: "db", Mode: swarm.Replicated, Replicas: 1, Task: data, Backup: policy},
		{Name: "web", Spec: "web" + version, Mode: swarm.Replicated, Replicas: 1, Task: web},
		{Name: "web.pre_start[0]", Spec: version, Mode: swarm.Replicated, PreStart: &swarm.PreStart{Service: "web"}},
	}}
}

// migrationHarness has the stack shop with its volume, and returns an update of it that runs a pre_start step.
func migrationHarness(t *testing.T) (*harness, *BackupGate, func() reconciler.View) {
	h := newHarness(t)
	old, next := swarm.Rendered{Revision: "main@sha1:1", Content: "1"}, swarm.Rendered{Revision: "main@sha1:2", Content: "2"}
	h.contents["1"] = migratingStack("1")
	h.contents["1"].Services[0].Task.Networks = []swarm.Attachment{{Network: "backend"}}
	h.accept(store.AcceptStack{Name: "shop", Head: old})
	record, _ := h.Store.View().Stack("shop")
	h.propose(store.Command{Decide: &store.Decide{
		Decision: swarm.Decision{Stack: "shop", Version: record.Version, Healthy: &old},
		Volumes:  []swarm.KeptVolume{{ID: "shop/data", Node: "n1"}},
		Networks: []swarm.AllocatedNetwork{{ID: "shop/backend"}},
	}})
	return h, &BackupGate{Backups: failingBackups{}, Contents: h.Contents}, func() reconciler.View {
		return reconciler.View{
			Record:  swarm.StackRecord{Name: "shop", Head: next, Accepted: next, Healthy: old, Rollout: swarm.Rollout{ID: 1, To: old, Phase: swarm.PhaseHealthy}},
			Healthy: migratingStack("1"), Accepted: migratingStack("2"),
			Nodes: []swarm.Node{{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}},
		}
	}
}

func TestOnlyARolloutThatMigratesWaitsForABackup(t *testing.T) {
	h, gate, update := migrationHarness(t)
	asJob := func(v *reconciler.View) {
		for _, stack := range []*swarm.Stack{v.Healthy, v.Accepted} {
			stack.Services[2] = swarm.Service{Name: "app", DependsOn: []swarm.Dependency{{Service: "web", Condition: swarm.ServiceCompleted}}}
		}
	}
	asOtherStack := func(network string) func(*reconciler.View) {
		return func(v *reconciler.View) {
			v.Record.Name, v.Accepted.Services = "reports", v.Accepted.Services[1:]
			v.Accepted.Services[1].Task.Networks = []swarm.Attachment{{Network: network}}
		}
	}
	asDefault := func(image, target string) func(*reconciler.View) {
		return func(v *reconciler.View) {
			for _, db := range []*swarm.Service{&v.Healthy.Services[0], &v.Accepted.Services[0]} {
				db.Backup, db.Task.Image, db.Task.Mounts[0].Target = nil, image, target
			}
		}
	}
	asImageUpdate := func(policy swarm.UpdatePolicy) func(*reconciler.View) {
		return func(v *reconciler.View) {
			v.Accepted = migratingStack("1")
			web := &v.Accepted.Services[1]
			web.Task.Image, web.Image.Manifest, web.ImageUpdate = "web:2", "sha256:2", policy
		}
	}
	for name, tt := range map[string]struct {
		arrange func(*reconciler.View)
		waits   bool
	}{
		"pre_start":                    {func(*reconciler.View) {}, true},
		"awaited service":              {asJob, true},
		"adds the policy":              {func(v *reconciler.View) { v.Healthy.Services[0].Backup = nil }, true},
		"on the same network":          {asOtherStack("shop/backend"), true},
		"on another network":           {asOtherStack("default"), false},
		"turns it off":                 {func(v *reconciler.View) { v.Accepted.Services[0].BackupOptOut.RecoveryPoints = true }, false},
		"a database without keys":      {asDefault("postgres:17", "/var/lib/postgresql/data"), true},
		"files that it does not mount": {asDefault("shop:1", "/uploads"), false},
		"files that it mounts": {func(v *reconciler.View) {
			asDefault("shop:1", "/uploads")(v)
			v.Accepted.Services[2].Task.Mounts = v.Accepted.Services[0].Task.Mounts
		}, true},
		"a major version": {func(v *reconciler.View) {
			v.Accepted = migratingStack("1")
			asDefault("mariadb", "/var/lib/mysql")(v)
			v.Healthy.Services[0].Image.Major, v.Accepted.Services[0].Image.Major = "10.11", "11.4"
		}, true},
		"an image update":      {asImageUpdate(swarm.UpdatePolicy{Track: swarm.TrackMinor}), true},
		"update.backup: false": {asImageUpdate(swarm.UpdatePolicy{Track: swarm.TrackMinor, NoBackup: true}), false},
		"an untracked image":   {asImageUpdate(swarm.UpdatePolicy{}), false},
		"an image update with default backups": {func(v *reconciler.View) {
			asImageUpdate(swarm.UpdatePolicy{Track: swarm.TrackMinor})(v)
			asDefault("postgres:17", "/var/lib/postgresql/data")(v)
		}, false},
		"nothing to back up": {func(v *reconciler.View) { v.Healthy.Services = v.Healthy.Services[1:] }, false},
		"another service":    {func(v *reconciler.View) { v.Accepted = migratingStack("1"); v.Accepted.Services[0].Spec = "new" }, false},
		"no replicas":        {func(v *reconciler.View) { v.Accepted.Services[1].Replicas = 0 }, false},
		"first deployment":   {func(v *reconciler.View) { v.Healthy = nil }, false},
		"preview":            {func(v *reconciler.View) { v.Record.Preview = &swarm.Preview{} }, false},
		"rollback": {func(v *reconciler.View) {
			v.Record.Quarantine = []swarm.Quarantined{{Content: "1"}}
			v.Record.History = []swarm.Ended{{To: v.Record.Accepted, Phase: swarm.PhaseHealthy}}
		}, false},
		"a commit after a failed rollback": {func(v *reconciler.View) { v.Record.Quarantine = []swarm.Quarantined{{Content: "1"}} }, true},
		"retry after a pause": {func(v *reconciler.View) {
			v.Record.Rollout = swarm.Rollout{To: v.Record.Accepted, Phase: swarm.PhasePaused}
		}, true},
		"the step has run": {func(v *reconciler.View) {
			v.Record.Rollout.Completed = []swarm.CompletedStep{{Step: "web.pre_start[0]", For: "web2"}}
		}, false},
		"the rollout is going": {func(v *reconciler.View) {
			v.Record.Rollout = swarm.Rollout{To: v.Record.Accepted, Phase: swarm.PhaseProgressing}
		}, false},
	} {
		stack := update()
		tt.arrange(&stack)
		if waits := gate.Hold(t.Context(), h.Store.View(), &stack, time.Now()); waits != tt.waits {
			t.Errorf("%s: waits = %t for %q", name, waits, stack.Obstacles)
		}
	}
}

func TestAMigrationWaitsEvenIfItsRolloutTakesOverReplicas(t *testing.T) {
	h, gate, update := migrationHarness(t)
	stack, now := update(), time.Now()
	stack.Accepted.Services[0].Spec = "db of the superseded commit"
	stack.Record.Rollout = swarm.Rollout{ID: 2, To: swarm.Rendered{Content: "superseded"}, Phase: swarm.PhaseProgressing, Touched: now}
	stack.Tasks = []swarm.Task{{
		ID: "shop/db.1.a", Service: "shop/db", Slot: 1, Node: "n1", Spec: stack.Accepted.Services[0].Spec, Rollout: 2,
		Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
	}}
	for range 3 {
		stack.Obstacles, stack.Barred = nil, false
		gate.Hold(t.Context(), h.Store.View(), &stack, now)
		gate.Wait()
		if rollout := reconciler.Advance(stack, now).Rollout; rollout != nil {
			stack.Record.Rollout = *rollout
		}
	}
	got := stack.Record.Rollout
	explains := strings.Contains(got.Why, "before the migration failed (disk full)") && strings.Contains(got.Why, "set before_migrations: false in x-gitswarm.backup of shop/db")
	if got.Phase != swarm.PhaseWaiting || got.Touched.IsZero() || !explains {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyAWorkingWindowIsAFreeRecoveryPoint(t *testing.T) {
	now := time.Now()
	working := continuous.Window{
		Volume: "shop/data", ID: "w", Bases: []continuous.Base{{End: continuous.Mark{LSN: 1, Time: now.Add(-time.Hour)}}},
		Uploaded: continuous.Mark{LSN: 2, Time: now.Add(-time.Minute)},
	}
	for name, spoil := range map[string]func(*continuous.Window){
		"ended":            func(w *continuous.Window) { w.Ending = continuous.Gap },
		"damaged":          func(w *continuous.Window) { w.Damage = "a chunk is missing" },
		"failing":          func(w *continuous.Window) { w.Problem = "timeout" },
		"no base":          func(w *continuous.Window) { w.Bases = nil },
		"lagging":          func(w *continuous.Window) { w.Uploaded.Time = now.Add(-10 * time.Minute) },
		"other generation": func(w *continuous.Window) { w.Stamp.Generation++ },
	} {
		w := working
		if spoil(&w); isCovered(copies.State{Windows: []continuous.Window{w}, Records: []swarm.KeptVolume{{}}}, now) {
			t.Errorf("%s: the window counts", name)
		}
	}

	h, gate, update := migrationHarness(t)
	h.propose(store.Command{PutWindow: &working})
	for _, turnedOff := range []bool{false, true} {
		stack := update()
		stack.Accepted.Services[0].BackupOptOut.Continuous = turnedOff
		if gate.Hold(t.Context(), h.Store.View(), &stack, now) != turnedOff {
			t.Errorf("turned off: %t: got the obstacles %q", turnedOff, stack.Obstacles)
		}
	}
}
