package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// siteForApplies runs shop and blog from git with image 1.
func siteForApplies(t *testing.T) *site {
	s := newSite(t)
	for _, tag := range []string{"1", "2", "3", "4"} {
		s.image(tag)
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("blog")
	return s
}

func (s *site) mustApply(files map[string]string) changelog.ID {
	s.Helper()
	s.synced() // an apply fails if the source is being read at the same time
	_, err := s.apply(files, nil)
	must(s.T, err)
	return s.config.Store.View().LastChange()
}

// failApply applies files, and fails the new task of shop.
func (s *site) failApply(files map[string]string) changelog.ID {
	s.Helper()
	id := s.mustApply(files)
	var started swarm.TaskID
	s.until("shop is released", func(*store.View) bool { return !s.record("shop").Held() })
	stack, err := s.manager.content(s.Context(), s.record("shop").Accepted.Content)
	must(s.T, err)
	s.until("the new task is healthy", func(v *store.View) bool {
		for _, task := range v.Tasks("shop") {
			if task.Spec == stack.Services[0].Spec && task.Status.State == swarm.TaskHealthy {
				started = task.ID
			}
		}
		return started != ""
	})
	failed := swarm.TaskStatus{State: swarm.TaskFailed, Exit: new(1), Cause: swarm.CauseContent}
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: started, Status: failed}}}})
	s.wantOutcome(id, changelog.RolledBack)
	return id
}

func TestRolledBackApplyDoesNotPauseGit(t *testing.T) {
	for name, before := range map[string]func(*site){
		"first apply": func(*site) {},
		"after an unfinished one": func(s *site) {
			s.mustApply(monitored("4", ""))
			s.until("the commit waits", func(*store.View) bool { return s.record("shop").Problem != nil })
		},
		"after a resume": func(s *site) {
			s.wantOutcome(s.mustApply(map[string]string{"shop/compose.yaml": web("4", "")}), changelog.Succeeded)
			must(s.T, s.manager.Resume(s.Context(), "shop", "ana"))
			s.waitForImage("shop", "1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteForApplies(t)
			before(s)
			served := s.record("shop").Healthy.Content
			id := s.failApply(monitored("2", ""))
			if r := s.healthy("shop"); r.Applied != nil || r.Healthy.Content != served {
				t.Errorf("shop runs %s, %v", r.Healthy.Revision, r.Applied)
			}
			s.wantGoalExitCode(status.Goal{Change: id.String(), Accepted: true, Stacks: []swarm.StackName{"shop"}}, status.CodeFailed)
			s.wantExitCode(s.pushChange(map[string]string{"shop/compose.yaml": web("3", "")}), status.CodeHealthy)
		})
	}
}

func TestOnlyTheRolledBackStackOfAnApplyFollowsGitAgain(t *testing.T) {
	s := siteForApplies(t)
	files := monitored("2", "")
	files["blog/compose.yaml"] = web("2", "")
	s.failApply(files)
	s.healthy("shop")
	if s.waitForImage("blog", "2").Applied == nil {
		t.Error("blog follows git")
	}
}

func TestRolledBackApplyKeepsThePauseOfAnEarlierOne(t *testing.T) {
	for name, then := range map[string]func(*site){
		"that serves": func(*site) {},
		"that was rolled back manually": func(s *site) {
			_, err := s.manager.Rollback(s.Context(), "shop", "", "ana")
			must(s.T, err)
			s.waitForImage("shop", "1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteForApplies(t)
			s.wantOutcome(s.mustApply(map[string]string{"shop/compose.yaml": web("4", "")}), changelog.Succeeded)
			then(s)
			s.failApply(monitored("2", ""))
			s.wantExitCode(s.pushChange(map[string]string{"shop/compose.yaml": web("3", "")}), status.CodeHeld)
		})
	}
}
