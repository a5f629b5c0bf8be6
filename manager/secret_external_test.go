package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const withToken = "    secrets: [token]\nsecrets: {token: {external: true}}\n"

// siteWithSecret returns a site that runs a stack with an external secret set to "one". It also
// returns a function that changes the secret's value.
func siteWithSecret(t *testing.T, file string) (s *site, set func(content string)) {
	t.Helper()
	s = newSite(t)
	keyholder := s.withSecrets()
	set = func(content string) {
		t.Helper()
		must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "token", []byte(content), "ana"))
	}
	s.image("1")
	set("one")
	s.push(map[string]string{"shop/compose.yaml": file})
	s.healthy("shop")
	return s, set
}

// pushFailing pushes a commit, fails its new task and waits for the rollback.
func (s *site) pushFailing(name swarm.StackName, files map[string]string) swarm.StackRecord {
	s.Helper()
	s.push(files)
	return s.failNextTask(name, swarm.PhaseRolledBack)
}

// failNextTask fails the stack's new task once it is running, and waits until the rollout reaches
// phase.
func (s *site) failNextTask(name swarm.StackName, phase swarm.Phase) swarm.StackRecord {
	s.Helper()
	var started swarm.TaskID
	s.until("a task of the new revision is running", func(v *store.View) bool {
		at := slices.IndexFunc(v.Tasks(name), func(t swarm.Task) bool {
			record, _ := v.Stack(name)
			stack, err := s.manager.content(s.Context(), record.Accepted.Content)
			must(s.T, err)
			return record.Accepted.Content != record.Healthy.Content && t.Spec == stack.Services[0].Spec && t.Status.State == swarm.TaskHealthy
		})
		if at >= 0 {
			started = v.Tasks(name)[at].ID
		}
		return at >= 0
	})
	exit := 1
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: started, Status: swarm.TaskStatus{State: swarm.TaskFailed, Exit: &exit, Cause: swarm.CauseContent}}}}})
	s.until("the rollout is "+string(phase), func(*store.View) bool { return s.record(name).Rollout.Phase == phase })
	return s.record(name)
}

// waitForSecret waits until the stack runs revision with the given secret value.
func (s *site) waitForSecret(name swarm.StackName, revision swarm.Revision, secret string) {
	s.Helper()
	s.until(string(name)+" runs "+revision.Short()+" with "+secret, func(*store.View) bool {
		record := s.record(name)
		return record.Rollout.Phase == swarm.PhaseHealthy && record.Healthy == record.Accepted && record.Accepted.Revision == revision && s.secretOf(record) == secret
	})
}

func (s *site) secretOf(record swarm.StackRecord) string {
	s.Helper()
	content, err := s.config.Blobs.Get(s.Context(), s.spec(record).Files[0].Content)
	must(s.T, err)
	return string(content)
}

// failing returns a Compose file with a one-hour monitor period, which gives the test time to fail
// the rollout.
func failing(more string) string {
	return strings.Replace(web("1", more+withToken), "monitor: 0s", "monitor: 1h", 1)
}

func TestRotationAppliesToRolledBackRevision(t *testing.T) {
	s, set := siteWithSecret(t, web("1", withToken))
	good := s.record("shop")
	bad := s.pushFailing("shop", map[string]string{"shop/compose.yaml": failing("    hostname: broken\n")})

	for _, secret := range []string{"two", "three"} {
		set(secret)
		s.waitForSecret("shop", good.Accepted.Revision, secret)
		now := s.record("shop")
		if now.Head.Revision != bad.Head.Revision || now.Problem == nil || now.Problem.Kind != swarm.ProblemQuarantine {
			t.Errorf("the failed commit is no longer held back: %+v, %+v", now.Head, now.Problem)
		}
	}

	s.push(map[string]string{"shop/compose.yaml": failing("    hostname: broken\n") + "# the same\n"})
	s.synced()
	s.until("the same content is rejected", func(*store.View) bool { return s.record("shop").Head.Revision != bad.Head.Revision })
	now := s.record("shop")
	if now.Accepted.Revision != good.Accepted.Revision || now.Problem == nil || now.Problem.Kind != swarm.ProblemQuarantine {
		t.Errorf("quarantined content was retried with the new secret: %+v, %+v", now.Accepted, now.Problem)
	}
}

func TestRotationRecoversFromBadSecret(t *testing.T) {
	s, set := siteWithSecret(t, web("1", withToken))
	good := s.record("shop")

	s.withAgentPaused(func() {
		set("wrong")
		stack, err := s.manager.content(t.Context(), s.record("shop").Accepted.Content)
		must(t, err)
		s.crashing = stack.Services[0].Spec
	})
	s.rolloutEnds(2, swarm.PhaseRolledBack)
	set("right")
	s.waitForSecret("shop", good.Accepted.Revision, "right")
	if now := s.record("shop"); now.Problem != nil || now.Head != now.Accepted {
		t.Errorf("head = %+v, problem = %+v; want the head accepted with no problem", now.Head, now.Problem)
	}
}

func TestRotationLeavesPausedRollout(t *testing.T) {
	s, set := siteWithSecret(t, web("1", withToken))
	s.push(map[string]string{"shop/compose.yaml": strings.Replace(failing("    hostname: broken\n"), "monitor:", "failure_action: pause, monitor:", 1)})
	paused := s.failNextTask("shop", swarm.PhasePaused)

	set("two")
	if now := s.record("shop"); now.Accepted != paused.Accepted || len(now.Quarantine) != 2 {
		t.Errorf("accepted = %+v, quarantine = %+v", now.Accepted, now.Quarantine)
	}
}

func TestRollbackKeepsRotatedSecret(t *testing.T) {
	s, set := siteWithSecret(t, web("1", withToken))
	first := s.record("shop")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: second\n"+withToken)})
	s.synced()
	second := s.healthy("shop")
	set("two")
	s.waitForSecret("shop", second.Accepted.Revision, "two")

	to, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	if err != nil || to != first.Accepted.Revision {
		t.Errorf("Rollback = %s, %v; want the previous commit, not the current one with its old secret", to.Short(), err)
	}
	s.waitForSecret("shop", first.Accepted.Revision, "two")

	set("three")
	s.waitForSecret("shop", first.Accepted.Revision, "three")
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.waitForSecret("shop", second.Accepted.Revision, "three")
}

func TestRollbackUndoesRotationInProgress(t *testing.T) {
	s, set := siteWithSecret(t, web("1", withToken))
	good := s.record("shop")
	s.withAgentPaused(func() {
		set("wrong")
		s.rolloutEnds(2, swarm.PhaseProgressing)
		_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
		must(t, err)
	})
	s.waitForSecret("shop", good.Accepted.Revision, "one")
}

func TestApprovalUsesCurrentSecret(t *testing.T) {
	for name, pending := range map[string]func(*swarm.StackRecord, swarm.Rendered) store.Command{
		"pending commit": func(record *swarm.StackRecord, head swarm.Rendered) store.Command {
			return store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{
				Name: "shop", Path: record.Path, Inputs: record.Inputs, Head: head, Problem: &swarm.Problem{Kind: swarm.ProblemApproval, Plan: "p-1", Text: "it waits"},
			}}}}
		},
		"rendered differently by a new build": func(record *swarm.StackRecord, head swarm.Rendered) store.Command {
			return store.Command{NoteInputs: &store.NoteInputs{Stacks: []store.StackInputs{{
				Name: "shop", Inputs: record.Inputs, Version: record.Version, Reread: &swarm.Reread{Head: head, Plan: "p-1", Why: "it differs"},
			}}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			keyholder := s.withSecrets()
			s.image("1")
			must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "token", []byte("one"), "ana"))
			s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: later\n"+withToken)})
			later := s.healthy("shop").Accepted
			s.push(map[string]string{"shop/compose.yaml": web("1", withToken)})
			s.synced()
			s.healthy("shop")
			must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "token", []byte("two"), "ana"))
			record := s.healthy("shop")

			s.propose(pending(&record, later))
			_, err := s.manager.Approve(t.Context(), "p-1", "ana")
			must(t, err)
			s.waitForSecret("shop", later.Revision, "two")
		})
	}
}

func TestRotationFollowsRenamedExternalSecret(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	s.image("1")
	for _, name := range []string{"token", "other"} {
		must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, name, []byte("one"), "ana"))
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", withToken)})
	s.healthy("shop")
	task := s.config.Store.View().Tasks("shop")[0].ID
	s.push(map[string]string{"shop/compose.yaml": web("1", strings.Replace(withToken, "external: true", "external: true, name: other", 1))})
	s.synced()
	now := s.healthy("shop")
	if s.config.Store.View().Tasks("shop")[0].ID != task {
		t.Error("renaming a secret with the same value replaced the container")
	}
	must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "token", []byte("of others"), "ana"))
	must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "other", []byte("two"), "ana"))
	s.waitForSecret("shop", now.Accepted.Revision, "two")
}
