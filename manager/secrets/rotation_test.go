package secrets

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// In these tests a stack's digest spells out its content: "c1+v1" is commit c1 with value v1 of the
// external secret db, and "c1+" does not use that secret.

func stackOf(digest swarm.Digest) *swarm.Stack {
	commit, value, _ := strings.Cut(string(digest), "+")
	files := []swarm.File{
		{Kind: swarm.FileSecret, Name: "db", Content: "fixed"}, // from git
		{Kind: swarm.FileConfig, Name: swarm.ExternalContent + "db", Content: "fixed"},
		{Kind: swarm.FileSecret, Name: swarm.ExternalContent + "db", Content: swarm.Digest(value)},
		{Kind: swarm.FileSecret, Name: swarm.ExternalContent + "api", Content: "fixed"},
	}
	if value == "" {
		files = files[:2]
	}
	return &swarm.Stack{Services: []swarm.Service{{Name: commit, Task: swarm.TaskSpec{Files: files}}}}
}

func digestOf(stack *swarm.Stack) swarm.Digest {
	digest := swarm.Digest(stack.Services[0].Name + "+")
	for _, file := range stack.Services[0].Task.Files {
		if file.Content != "fixed" {
			digest += file.Content
		}
	}
	return digest
}

func rendered(digest swarm.Digest) swarm.Rendered {
	commit, _, _ := strings.Cut(string(digest), "+")
	return swarm.Rendered{Revision: swarm.NewRevision("main", commit), Content: digest}
}

// rotation returns a Rotation for which the current value of secret db is v2. Garbage collection has
// deleted commit c0.
func (f *fixture) rotation() Rotation {
	return Rotation{
		Store: f.Store,
		Content: func(_ context.Context, digest swarm.Digest) (*swarm.Stack, error) {
			if digest == "" {
				return nil, nil
			}
			stack := stackOf(digest)
			f.Cleanup(func() { f.want("shared copy of a stack", digestOf(stack), digest) })
			return stack, nil
		},
		Render: func(_ context.Context, stack, before *swarm.Stack) (swarm.Digest, error) {
			f.want("rendered an unchanged stack", digestOf(stack) == digestOf(before), false)
			return digestOf(stack), nil
		},
		External: func(_ context.Context, kind swarm.FileKind, name string) (swarm.Digest, error) {
			if kind == swarm.FileSecret && name == "db" {
				return "v2", nil
			}
			return "fixed", nil
		},
		Kept: func(record swarm.StackRecord) (kept []swarm.Digest) {
			for _, q := range record.Quarantine {
				if !strings.HasPrefix(string(q.Content), "c0") {
					kept = append(kept, q.Content)
				}
			}
			return append(kept, record.Accepted.Content)
		},
	}
}

// unreadable makes r fail to load one stack.
func unreadable(r Rotation, broken swarm.Digest) Rotation {
	load := r.Content
	r.Content = func(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
		if digest == broken {
			return nil, errInjected
		}
		return load(ctx, digest)
	}
	return r
}

// stackState describes a stack record.
type stackState struct {
	healthy, accepted swarm.Digest
	phase             swarm.Phase
	quarantine        []swarm.Digest // oldest first
	retried           bool           // the rollout will be retried automatically
	waiting           swarm.Digest   // a later commit that needs approval
	removing          bool
}

func (f *fixture) accept(s store.AcceptStack) {
	f.Helper()
	s.Path, s.Inputs, s.Warnings = "stacks/shop", swarm.Inputs{Digest: "inputs"}, []swarm.Finding{{}}
	f.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{s}}})
}

func (f *fixture) put(name swarm.StackName, s stackState) {
	f.Helper()
	decide := func(d swarm.Decision) {
		d.Stack, d.Version = name, f.record(name).Version
		f.do(store.Command{Decide: &store.Decide{Decision: d}})
	}
	f.accept(store.AcceptStack{Name: name, Head: rendered(s.accepted)})
	healthy, rollout := rendered(s.healthy), swarm.Rollout{To: rendered(s.accepted), Phase: s.phase, Why: "web.1 crashed"}
	if s.retried {
		rollout.Again = f.Store.Now().Add(time.Minute)
	}
	decide(swarm.Decision{Healthy: &healthy, Rollout: &rollout})
	for _, digest := range s.quarantine {
		decide(swarm.Decision{Quarantine: &swarm.Quarantined{Content: digest}})
	}
	if s.waiting != "" {
		f.accept(store.AcceptStack{Name: name, Head: rendered(s.waiting), Problem: &swarm.Problem{Kind: swarm.ProblemApproval, Plan: "p1"}})
	}
	if s.removing {
		f.accept(store.AcceptStack{Name: name, Head: rendered(s.accepted), Removed: true})
	}
}

func (f *fixture) record(name swarm.StackName) swarm.StackRecord {
	record, _ := f.Store.View().Stack(name)
	return record
}

// summary returns the accepted content, then a head that is held back, then the quarantine.
func (f *fixture) summary(name swarm.StackName) string {
	record := f.record(name)
	text := string(record.Accepted.Content)
	if record.Problem != nil {
		text += fmt.Sprintf(", %s held for %s", record.Head.Content, record.Problem.Kind)
	}
	for _, q := range record.Quarantine {
		text += " !" + string(q.Content)
	}
	return text
}

func (f *fixture) give(ctx context.Context, r Rotation) error {
	return r.Give(ctx, store.ExternalSecret{Kind: swarm.FileSecret, Name: "db", Content: "v2"}, "ana")
}

func digests(all ...swarm.Digest) []swarm.Digest { return all }

var (
	healthyStack    = stackState{healthy: "c1+v1", accepted: "c1+v1", phase: swarm.PhaseHealthy}
	rolledBackStack = stackState{healthy: "c1+v1", accepted: "c2+v1", phase: swarm.PhaseRolledBack, quarantine: digests("c2+v1")}
)

func TestNewValueReachesServingRevisionButNeverRevivesFailedOne(t *testing.T) {
	const healthy, back = swarm.PhaseHealthy, swarm.PhaseRolledBack
	for name, tt := range map[string]struct {
		state stackState
		want  string // empty: nothing is written
	}{
		"healthy":          {healthyStack, "c1+v2"},
		"already current":  {stackState{healthy: "c1+v2", accepted: "c1+v2", phase: healthy, quarantine: digests("c2+v2")}, ""},
		"secret is unused": {stackState{healthy: "c1+", accepted: "c1+", phase: healthy}, ""},
		"being removed":    {stackState{healthy: "c1+v1", accepted: "c1+v1", phase: healthy, removing: true}, ""},
		"first rollout":    {stackState{accepted: "c1+v1", phase: swarm.PhaseProgressing}, "c1+v2"},
		"rolling out":      {stackState{healthy: "c1+v1", accepted: "c2+v1", phase: swarm.PhaseProgressing}, "c2+v2"},
		"waiting to start": {stackState{healthy: "c1+v1", accepted: "c2+v1", phase: swarm.PhaseWaiting}, "c2+v2"},
		"rolled back":      {rolledBackStack, "c1+v2, c2+v2 held for quarantine !c2+v2 !c2+v1"},
		"rolling back": {
			stackState{healthy: "c1+v1", accepted: "c2+", phase: swarm.PhaseRollingBack}, "c1+v2, c2+ held for quarantine !c2+"},
		"later commit needs approval": {
			stackState{healthy: "c1+v1", accepted: "c2+v1", phase: back, waiting: "c3+v1"}, "c1+v2, c3+v1 held for approval !c2+v2"},
		"paused": {
			stackState{healthy: "c1+v1", accepted: "c2+v1", phase: swarm.PhasePaused, quarantine: digests("c2+v1")}, "c2+v1 !c2+v2 !c2+v1"},
		"previous value failed": {
			stackState{healthy: "c1+v1", accepted: "c1+bad", phase: back, quarantine: digests("c1+bad")}, "c1+v2 !c1+bad"},
		"this value failed": {
			stackState{healthy: "c1+v1", accepted: "c1+v2", phase: back, quarantine: digests("c1+v2")}, ""},
		"only the failed commit uses it": {
			stackState{healthy: "c1+", accepted: "c2+v1", phase: back, quarantine: digests("c2+v1")}, "c2+v1 !c2+v2 !c2+v1"},
		"only a commit that will be retried uses it": {
			stackState{healthy: "c1+", accepted: "c2+v1", phase: back, retried: true}, "c2+v2"},
		"serving revision uses it while a retry is pending": {
			stackState{healthy: "c1+v1", accepted: "c2+v1", phase: back, retried: true}, "c1+v2, c2+v2 held for quarantine !c2+v2"},
		"earlier failures": {
			stackState{healthy: "c3+v1", accepted: "c3+v1", phase: healthy, quarantine: digests("c0+v1", "c1+v1", "c2+")}, "c3+v2 !c2+ !c1+v2 !c1+v1 !c0+v1"},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.put("shop", tt.state)
				before := f.record("shop")
				if tt.want == "" {
					must(f.T, f.give(f.canceled(), f.rotation())) // any proposal would fail
					return
				}
				must(f.T, f.give(f.Context(), f.rotation()))
				f.want("stack", f.summary("shop"), tt.want)
				after := f.record("shop")
				f.want("path, inputs and warnings", []any{after.Path, after.Inputs, after.Warnings}, []any{before.Path, before.Inputs, before.Warnings})
			})
		})
	}
}

func TestRotationReportsEveryFailure(t *testing.T) {
	withFixture(t, func(f *fixture) {
		state := rolledBackStack
		state.quarantine = digests("c3+v1", "c2+v1")
		f.put("shop", state)
		before := f.summary("shop")
		for _, digest := range digests("c1+v1", "c2+v1", "c3+v1") {
			wantError(f.T, f.give(f.Context(), unreadable(f.rotation(), digest)), "to stack shop: injected")
		}
		r := f.rotation()
		r.Render = func(context.Context, *swarm.Stack, *swarm.Stack) (swarm.Digest, error) { return "", errInjected }
		wantError(f.T, f.give(f.Context(), r), "injected")
		f.want("stack", f.summary("shop"), before)
	})
	paused := rolledBackStack
	paused.phase = swarm.PhasePaused
	for _, state := range []stackState{healthyStack, paused} {
		withFixture(t, func(f *fixture) {
			f.put("shop", state)
			wantError(f.T, f.give(f.canceled(), f.rotation()), "canceled")
		})
	}
}

// onFirstRender makes r run change after it has read the record and before it writes.
func onFirstRender(r Rotation, change func()) Rotation {
	render := r.Render
	r.Render = func(ctx context.Context, stack, before *swarm.Stack) (swarm.Digest, error) {
		if change != nil {
			change()
			change = nil
		}
		return render(ctx, stack, before)
	}
	return r
}

func TestRotationDoesNotOverwriteConcurrentCommit(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.put("shop", rolledBackStack)
		f.put("wiki", healthyStack)
		must(f.T, f.give(f.Context(), onFirstRender(f.rotation(), func() { f.accept(store.AcceptStack{Name: "shop", Head: rendered("c3+v1")}) })))
		f.want("shop", f.summary("shop"), "c3+v2 !c2+v2 !c2+v1")
		f.want("wiki", f.summary("wiki"), "c1+v2")
	})
}

func TestUsedListsEachVersionOnce(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.put("app", stackState{healthy: "c1+gone", accepted: "c1+gone", phase: swarm.PhaseHealthy, removing: true})
		f.accept(store.AcceptStack{Name: "broken", Problem: &swarm.Problem{Kind: swarm.ProblemLoad}})
		f.put("shop", stackState{healthy: "c1+v1", accepted: "c2+v2", phase: swarm.PhaseRolledBack})
		used, err := f.rotation().Used(f.Context())
		must(f.T, err)
		var got []string
		for _, s := range used {
			got = append(got, fmt.Sprintf("%s %s=%s", s.Kind, s.Name, s.Content))
		}
		f.want("used", got, []string{"config db=fixed", "secret db=v2", "secret api=fixed", "secret db=v1"})
		_, err = unreadable(f.rotation(), "c1+v1").Used(f.Context())
		wantError(f.T, err, "injected")
	})
}

func TestRenewedFallsBackToServingValueDuringOutage(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.put("shop", healthyStack)
		f.put("blog", stackState{healthy: "c1+", accepted: "c1+", phase: swarm.PhaseHealthy})
		r := f.rotation()
		got, err := r.Renewed(f.Context(), f.record("shop"), rendered("c0+v0"))
		must(f.T, err)
		f.want("revision", got, rendered("c0+v2"))
		_, err = unreadable(r, "c1+v1").Renewed(f.Context(), f.record("shop"), rendered("c0+v0"))
		wantError(f.T, err, "injected")

		r.External = func(context.Context, swarm.FileKind, string) (swarm.Digest, error) { return "", errInjected }
		got, err = r.Renewed(f.Context(), f.record("shop"), rendered("c0+v0"))
		must(f.T, err)
		f.want("revision during an outage", got, rendered("c0+v1"))
		_, err = r.Renewed(f.Context(), f.record("blog"), rendered("c0+v0"))
		wantError(f.T, err, "provide secret db to service c0: injected")
	})
}

func TestRenewWaitingUpdatesCommitWithoutAcceptingIt(t *testing.T) {
	withFixture(t, func(f *fixture) {
		state := healthyStack
		state.waiting = "c2+v1"
		f.put("shop", state)
		wantError(f.T, unreadable(f.rotation(), "c2+v1").RenewWaiting(f.Context(), "shop", "p1"), "injected")
		wantError(f.T, f.rotation().RenewWaiting(f.canceled(), "shop", "p1"), "canceled")
		r := onFirstRender(f.rotation(), func() { state.waiting = "c3+v1"; f.put("shop", state) })
		must(f.T, r.RenewWaiting(f.Context(), "shop", "p1"))
		f.want("stack", f.summary("shop"), "c1+v1, c3+v2 held for approval")
		must(f.T, r.RenewWaiting(f.canceled(), "shop", "p1")) // nothing is left to write
		must(f.T, unreadable(r, "").RenewWaiting(f.Context(), "unknown", ""))
	})
}

func TestRenewWaitingUpdatesRereadOnlyForItsPlan(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.put("shop", stackState{healthy: "c1+v2", accepted: "c1+v2", phase: swarm.PhaseHealthy})
		reread := func(plan string) {
			record := f.record("shop")
			f.do(store.Command{NoteInputs: &store.NoteInputs{Stacks: []store.StackInputs{{
				Name: "shop", Version: record.Version, Inputs: record.Inputs, Reread: &swarm.Reread{Head: rendered("c2+v1"), Plan: plan},
			}}}})
		}
		for plan, requested := range map[string]string{"": "", "p1": "p2"} {
			reread(plan)
			must(f.T, f.rotation().RenewWaiting(f.Context(), "shop", requested))
			f.want("reread of another plan", f.record("shop").Reread.Head, rendered("c2+v1"))
		}
		reread("p1")
		wantError(f.T, unreadable(f.rotation(), "c2+v1").RenewWaiting(f.Context(), "shop", "p1"), "injected")
		wantError(f.T, f.rotation().RenewWaiting(f.canceled(), "shop", "p1"), "canceled")
		must(f.T, onFirstRender(f.rotation(), func() { reread("p1") }).RenewWaiting(f.Context(), "shop", "p1"))
		f.want("reread", f.record("shop").Reread, &swarm.Reread{Head: rendered("c2+v2"), Plan: "p1"})
		f.want("inputs", f.record("shop").Inputs.Digest, swarm.Digest("inputs"))
		f.want("stack", f.summary("shop"), "c1+v2")
	})
}
