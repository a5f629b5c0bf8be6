package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A rehearsalSite plays the seeding of previews, the end of their jobs, and the responses of their routes.
type rehearsalSite struct {
	*previewSite
	fakeCopier

	mu      sync.Mutex
	started []string // "web release" or "web.pre_start[0] commit", for the tasks of temporary previews
	seen    map[swarm.TaskID]swarm.Task
	hangs   bool // the commit's jobs do not end in temporary previews
	breaks  bool // the release's root returns 500 once the commit has run
}

const (
	rehearsalRules = "previews: {host: \"{name}.{host}\", max: 1, open: true, idle: 10m, data: production}\n"
	migrates       = "    pre_start: [{command: migrate}]\n    x-gitswarm: {http: {host: shop.example.org, port: 80}, rollback_on_errors: true}\n"
	dbService      = "  db:\n    image: REGISTRY/web:1\n    deploy: {update_config: {monitor: 0s}}\n    volumes: [\"data:/data\"]\n"
	dataVolume     = "volumes: {data: {}}\n"
)

func shopAt(image string) string { return web(image, migrates+dbService+dataVolume) }

func newRehearsalSite(t *testing.T, tracked fileSet, stacks ...swarm.StackName) *rehearsalSite {
	all := fileSet{"gitswarm.yaml": rehearsalRules}
	maps.Copy(all, tracked)
	s := &rehearsalSite{previewSite: newPreviewSite(t, all), seen: map[swarm.TaskID]swarm.Task{}}
	s.runner.FetchRevision = s.config.Syncer.FetchRevision
	s.config.Agents = s
	s.lead()
	var player sync.WaitGroup
	player.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			s.play(t.Context())
		}
	})
	t.Cleanup(player.Wait)
	s.withAgentPaused(func() { s.observe = s.noteTasks })
	for _, stack := range stacks {
		s.healthy(stack)
	}
	return s
}

func isTemporary(view *store.View, task swarm.Task) bool {
	stack, _ := view.Stack(task.Service.Stack())
	return stack.Preview != nil && stack.Preview.Rehearses != ""
}

func versionOf(task swarm.Task) string {
	if task.Revision.Branch() == "running release" {
		return "release"
	}
	return "commit"
}

func (s *rehearsalSite) noteTasks(view *store.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, task := range view.AllTasks() {
		if _, known := s.seen[task.ID]; known || task.Desired != swarm.DesiredRun || !isTemporary(view, task) {
			continue
		}
		name := task.Service.Name()
		if task.IsPreStart() {
			name = task.Run.Step
		}
		if s.seen[task.ID] = task; name != "db" {
			s.started = append(s.started, name+" "+versionOf(task))
		}
	}
}

// play proposes without checking the results, because the stacks come and go meanwhile.
func (s *rehearsalSite) play(ctx context.Context) {
	state := s.config.Store
	view := state.View()
	s.mu.Lock()
	hangs := s.hangs
	s.mu.Unlock()
	for _, task := range view.AllTasks() {
		if task.Job && task.Status.State == swarm.TaskHealthy && !(hangs && isTemporary(view, task) && versionOf(task) == "commit") {
			done := store.TaskReport{Task: task.ID, Status: swarm.TaskStatus{State: swarm.TaskComplete, Exit: new(0)}}
			_, _ = state.Propose(ctx, store.Command{At: time.Now(), ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{done}}})
		}
	}
	if deleted := view.DroppedVolumes(); len(deleted) > 0 {
		_, _ = state.Propose(ctx, store.Command{DropVolumes: deleted})
	}
	for _, preview := range view.PreviewEnvironments() {
		update := previewenv.Update{Source: preview.Source, Name: preview.Name}
		for _, stack := range preview.Stacks {
			content, _ := s.runner.Stacks.(*Manager).content(ctx, stack.Head.Content)
			db, _ := content.Service("db")
			for _, id := range ownership.Mounted(stack.Name, db.Task) {
				if preview.Data.Volume(id).State != previewenv.Seeded {
					update.Volumes = append(update.Volumes, previewenv.Volume{ID: id, State: previewenv.Seeded})
				} else if len(view.CopiesOf(id)) == 0 {
					decision := swarm.Decision{Stack: stack.Name, Version: stack.Version}
					_, _ = state.Propose(ctx, store.Command{Decide: &store.Decide{Decision: decision, Volumes: []swarm.KeptVolume{{ID: id, Node: "n1"}}}})
				}
			}
		}
		if len(update.Volumes) > 0 {
			_, _ = state.Propose(ctx, store.Command{UpdatePreview: &update})
		}
	}
}

func (s *rehearsalSite) Observe(_ context.Context, q observation.Query, _ int) (observation.Report, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	root := func(id swarm.TaskID) []swarm.RootResponse {
		response := swarm.RootResponse{Route: "web", URL: "shop.example.org/", Status: 200}
		if s.breaks && versionOf(s.seen[id]) == "release" && slices.Contains(s.started, "web commit") {
			response.Status = 500
		}
		return []swarm.RootResponse{response}
	}
	return observation.Report{Roots: root(q.Task), OldRoots: root(q.OldTask)}, nil
}

func (s *rehearsalSite) request(changes fileSet) {
	s.Helper()
	_, err := s.apply(changes, control.PreviewOrder{Trusted: true})
	must(s.T, err)
}

// result waits until the requested commit has a result, and the temporary preview is gone.
func (s *rehearsalSite) result() (r previewenv.Rehearsal) {
	s.Helper()
	s.until("the rehearsal has ended", func(v *store.View) bool {
		preview, _ := v.PreviewEnvironment(s.source, "pr-1")
		r = preview.CurrentRehearsal()
		return !r.Ended.IsZero() && !slices.ContainsFunc(v.Previews(), func(r swarm.StackRecord) bool { return r.Preview.Name != "pr-1" })
	})
	return r
}

func (s *rehearsalSite) wantStarted(want ...string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.started, want) {
		s.Errorf("the rehearsal has started %q, want %q", s.started, want)
	}
}

func (s *rehearsalSite) wantVerdicts(r previewenv.Rehearsal, baseline, migration, rollback previewenv.Verdict) {
	s.Helper()
	if r.Baseline != baseline || r.Migration != migration || r.Rollback != rollback {
		s.Fatalf("want the verdicts %q, %q and %q, got %+v", baseline, migration, rollback, r)
	}
}

// pauseInMigration requests a commit, and returns the rehearsal's migration, which runs until resume is called.
func (s *rehearsalSite) pauseInMigration() (step swarm.Task, resume func()) {
	s.Helper()
	setHangs := func(hangs bool) { s.mu.Lock(); s.hangs = hangs; s.mu.Unlock() }
	setHangs(true)
	s.request(fileSet{"shop/compose.yaml": shopAt("2")})
	s.until("the migration runs", func(v *store.View) bool {
		return slices.ContainsFunc(v.AllTasks(), func(t swarm.Task) bool {
			step = t
			return t.IsPreStart() && isTemporary(v, t) && versionOf(t) == "commit" && t.Status.State == swarm.TaskHealthy
		})
	})
	return step, func() { setHangs(false) }
}

const worked = previewenv.Worked

func TestRehearsalMigratesAndRollsBackWithoutMigrating(t *testing.T) {
	s := newRehearsalSite(t, fileSet{"shop/compose.yaml": shopAt("1")}, "shop")
	production := s.record("shop")
	s.request(fileSet{"shop/compose.yaml": shopAt("2")})
	r := s.result()
	s.wantVerdicts(r, worked, worked, worked)
	s.wantStarted("web.pre_start[0] release", "web release", "web.pre_start[0] commit", "web commit", "web release")
	got := fmt.Sprint(r.Releases, r.Checks, len(r.Steps), r.Steps[0].Service, len(r.Data.In(previewenv.Seeded)))
	want := fmt.Sprint([]previewenv.Release{{Stack: "shop", Revision: production.Healthy.Revision}},
		[]previewenv.Check{{Service: "shop/web", Requests: []string{"GET /"}}}, 1, swarm.ServiceID("shop/web.pre_start[0]"), 1)
	if got != want || s.record("shop").Version != production.Version {
		t.Errorf("got %s, want %s and an unchanged production", got, want)
	}
}

func TestRehearsalFindsThatTheReleaseReturnsErrorsAfterTheMigration(t *testing.T) {
	quick := strings.NewReplacer("rollback_on_errors", "progress_deadline: 15s, rollback_on_errors") // limits the warm-up
	s := newRehearsalSite(t, fileSet{"shop/compose.yaml": quick.Replace(shopAt("1"))}, "shop")
	s.mu.Lock()
	s.breaks = true
	s.mu.Unlock()
	s.request(fileSet{"shop/compose.yaml": shopAt("2")})
	r := s.result()
	s.wantVerdicts(r, worked, worked, previewenv.Unhealthy)
	if !r.Checks[0].RequestsFailed || r.Phase() != previewenv.RehearsalPassed || r.Logs != "pr-1-rehearsal-shop" {
		t.Errorf("got %+v, want failed requests in a rehearsal that has passed", r)
	}
}

func TestRehearsalTellsFailuresApart(t *testing.T) {
	t.Parallel()
	job := "    depends_on: {migrate: {condition: service_completed_successfully}}\n  migrate:\n    image: REGISTRY/web:2\n    restart: \"no\"\n"
	for name, tc := range map[string]struct {
		commit, version     string
		jobFails            bool
		baseline, migration previewenv.Verdict
	}{
		"step":    {shopAt("2"), "commit", true, worked, previewenv.MigrationFailed},
		"job":     {web("2", job+dbService+dataVolume), "commit", true, worked, previewenv.MigrationFailed},
		"service": {shopAt("2"), "commit", false, worked, previewenv.Unhealthy},
		"release": {shopAt("2"), "release", true, previewenv.MigrationFailed, worked},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRehearsalSite(t, fileSet{"shop/compose.yaml": shopAt("1")}, "shop")
			s.withAgentPaused(func() {
				s.fails = func(v *store.View, task swarm.Task) bool { // in the preview itself too
					inPreview := task.Service.Stack() != "shop" && task.Service.Name() != "db"
					return inPreview && versionOf(task) == tc.version && task.Job == tc.jobFails
				}
			})
			s.request(fileSet{"shop/compose.yaml": tc.commit})
			r := s.result()
			s.wantVerdicts(r, tc.baseline, tc.migration, "")
			if r.Why == "" || r.Logs != "pr-1-rehearsal-shop" {
				t.Errorf("the failure is not explained: %+v", r)
			}
			if name != "step" {
				return
			}
			s.withAgentPaused(func() { s.fails = nil })
			s.request(nil)
			s.wantVerdicts(s.result(), worked, worked, worked)
		})
	}
}

func TestInterruptedRehearsalStartsAgain(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*rehearsalSite, swarm.Task){
		"new leader": func(s *rehearsalSite, _ swarm.Task) { s.lead() },
		"removed": func(s *rehearsalSite, _ swarm.Task) {
			_, err := s.runner.EndPreview(s.Context(), "", "pr-1-rehearsal", "ben")
			must(s.T, err)
		},
		"node fails after the migration": func(s *rehearsalSite, step swarm.Task) {
			failed := store.TaskReport{Task: step.ID, Status: swarm.TaskStatus{State: swarm.TaskFailed, Exit: new(1), Cause: swarm.CauseContent}}
			s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{failed}}})
			for _, state := range []swarm.NodeState{swarm.NodeDown, swarm.NodeReady} {
				s.set("n1", "", func(n *swarm.Node) { n.State, n.Since = state, time.Now() })
			}
		},
		"new commit": func(s *rehearsalSite, _ swarm.Task) { s.request(fileSet{"shop/compose.yaml": shopAt("3")}) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newRehearsalSite(t, fileSet{"shop/compose.yaml": shopAt("1")}, "shop")
			step, resume := s.pauseInMigration()
			first := s.record(step.Service.Stack()).LogKey
			interrupt(s, step)
			s.until("it starts again", func(v *store.View) bool {
				stack, found := v.Stack(step.Service.Stack())
				return found && stack.LogKey != first
			})
			resume()
			r := s.result()
			if s.wantVerdicts(r, worked, worked, worked); r.Revision.Commit() != s.head {
				t.Errorf("it has tested %s, want %s", r.Revision, s.head)
			}
		})
	}
}

func TestTemporaryPreviewIsPrivateAndEndsWithItsPreview(t *testing.T) {
	rules := strings.Replace(rehearsalRules, "max: 1", "max: 2", 1)
	s := newRehearsalSite(t, fileSet{"gitswarm.yaml": rules, "shop/compose.yaml": shopAt("1")}, "shop")
	s.pauseInMigration()
	view := s.config.Store.View()
	temporary, _ := view.PreviewEnvironment(s.source, "pr-1-rehearsal")
	endpoint, _ := view.Endpoint("pr-1-rehearsal-shop/web")
	if temporary.Login == "" || len(endpoint.Routes[0].Steps) == 0 || temporary.IdleAfter != 0 {
		t.Errorf("it has no login, or may become idle: %+v", temporary.Preview)
	}
	if hosts := certificates.ClusterHosts(view); !slices.Equal(hosts, []string{"pr-1.shop.example.org", "shop.example.org"}) {
		t.Errorf("certificates are ordered for %q", hosts)
	}
	_, err := s.runner.ApplyPreview(t.Context(), control.PreviewOrder{Name: temporary.Name, Ref: s.head, Trusted: true}, "ben")
	if err == nil || !strings.Contains(err.Error(), "rehearsal of pr-1") {
		t.Errorf("a user has taken it over: %v", err)
	}
	_, err = s.runner.ApplyPreview(t.Context(), control.PreviewOrder{Name: "other", Ref: s.head}, "ben")
	must(t, err) // the second of two
	_, err = s.runner.EndPreview(t.Context(), "", "pr-1", "ben")
	must(t, err)
	s.waitForRemoval("pr-1-rehearsal-shop")
}

func TestRehearsalAvoidsNamesThatAreTakenOrTooLong(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("s", 55)
	for _, stack := range []string{"shop", long} {
		t.Run(stack[:4], func(t *testing.T) {
			s := newRehearsalSite(t, fileSet{stack + "/compose.yaml": shopAt("1"), "pr-1-rehearsal-shop/compose.yaml": web("1", "")},
				swarm.StackName(stack), "pr-1-rehearsal-shop")
			s.request(fileSet{stack + "/compose.yaml": shopAt("2")})
			s.wantVerdicts(s.result(), worked, worked, worked)
		})
	}
}

func TestRehearsalFollowsRenamedAndNewStacks(t *testing.T) {
	db := "services:\n" + dbService + dataVolume
	s := newRehearsalSite(t, fileSet{"shop/compose.yaml": web("1", migrates), "db/compose.yaml": db}, "shop", "db")
	s.push(fileSet{"shop/compose.yaml": web("3", migrates)}) // the stacks run different commits
	s.waitForImage("shop", "3")
	s.head = s.pullRequest("feature", fileSet{
		"shop/compose.yaml": "", "store/compose.yaml": web("2", migrates) + "x-gitswarm: {was: shop}\n", "blog/compose.yaml": "services: {blog: {image: REGISTRY/web:1}}\n",
	})
	_, err := s.apply(nil, control.PreviewOrder{Trusted: true, Stacks: []swarm.StackName{"blog", "db", "store"}})
	must(t, err)
	r := s.result()
	s.wantVerdicts(r, worked, worked, worked)
	if len(r.Releases) != 2 || len(r.Checks) != 1 || r.Checks[0].Service != "store/web" {
		t.Errorf("got %+v, want two releases and a check of store/web", r)
	}
}

func TestRehearsalUsesTheImagesThatRun(t *testing.T) {
	s := newRehearsalSite(t, fileSet{"shop/compose.yaml": shopAt("1")}, "shop")
	built := strings.Replace(shopAt("2"), migrates, "    build: app\n    pull_policy: build\n"+migrates, 1)
	s.push(fileSet{"shop/compose.yaml": built, "shop/app/Dockerfile": "FROM scratch\n"})
	release := s.finishBuild("a").Manifest
	s.healthy("shop")
	db := s.service("shop", "db").Image.Manifest
	s.image("1", "1234/tcp") // the tag moves
	s.request(fileSet{"shop/app/Dockerfile": "FROM scratch\nENV A=1\n"})
	record := s.record("pr-1-shop")
	_, commit := s.storeBuild(record, "b")
	must(t, (&leader{clusterState: s.manager.clusterState, commits: newAccepter(s.manager.renderer, s.manager.watches)}).acceptBuilt(t.Context(), record))
	s.wantVerdicts(s.result(), worked, worked, worked)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, task := range s.seen {
		want := map[string]swarm.Digest{"release": release, "commit": commit.Manifest}[versionOf(task)]
		if task.Service.Name() == "db" {
			want = db
		}
		if got := s.manifestOf(task); got != want {
			t.Errorf("%s of the %s runs %s, want %s", task.ID, versionOf(task), got, want)
		}
	}
}

func (s *rehearsalSite) manifestOf(task swarm.Task) swarm.Digest {
	var spec swarm.TaskSpec
	data, err := s.config.Blobs.Get(s.Context(), task.Spec)
	must(s.T, err)
	must(s.T, codec.Decode(data, &spec))
	return spec.Manifest
}

func TestPreviewWithoutSeedsIsNotRehearsed(t *testing.T) {
	s := newRehearsalSite(t, fileSet{"shop/compose.yaml": web("1", migrates)}, "shop")
	s.request(fileSet{"shop/compose.yaml": web("2", migrates)})
	if r := s.result(); r.Phase() != previewenv.NoRehearsal {
		t.Errorf("got %+v", r)
	}
	s.wantStarted()
}
