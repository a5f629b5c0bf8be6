package manager

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/internal/approval"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *site) approvalFails(plan string) error {
	s.Helper()
	_, err := s.manager.Approve(s.Context(), plan, "ana")
	if err == nil {
		s.Fatalf("%s was approved", plan)
	}
	return err
}

func TestLaterCommitSupersedesAPlanAsAWhole(t *testing.T) {
	s := siteWithData(t)
	s.pushAndSync(map[string]string{"blog/compose.yaml": volumeCalled("pg", "")})
	s.healthy("blog")
	change := map[string]string{
		"blog/compose.yaml": volumeCalled("new", ""),
		"shop/compose.yaml": strings.Replace(volumeCalled("pg", ""), "image:", "command: [a], image:", 1),
	}
	s.pullRequest("change", change)
	planned, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "change"})
	must(t, err)
	reviewed := planned.Stacks[0].Problem.Plan
	s.pushAndSync(change)
	s.lead()
	s.pushAndSync(map[string]string{"keep/compose.yaml": web("1", "    command: [b]\n")})
	if s.healthy("keep"); s.asks("shop", "stack blog") != reviewed {
		t.Fatalf("shop has %+v, want plan %s", s.record("shop").Problem, reviewed)
	}

	s.pushAndSync(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
	s.approve(s.planIn(s.approvalFails(reviewed), "shop has a new risk"))
	s.settlesOn("blog", "new")
	s.settlesOn("shop", "new")
}

func TestVariableSupersedesAPlan(t *testing.T) {
	s := siteWithData(t)
	s.pushWeb("1", "    command: [\"${ARGUMENT:-}\"]\n")
	reviewed := s.asks("shop", "shop/pg")
	s.setVariable("ARGUMENT", "value")
	s.until("there is another plan", func(*store.View) bool { return pendingPlan(s.record("shop")) != reviewed })
	s.approve(s.planIn(s.approvalFails(reviewed), "shop has different content"))
}

func TestRenameSupersedesThePlanOfTheFormerName(t *testing.T) {
	s := siteWithData(t)
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
	reviewed := s.asks("shop", "shop/pg")
	s.pushAndSync(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": volumeCalled("new", "") + "x-gitswarm: {was: shop}\n"})
	s.refuses(s.approvalFails(s.record("store").Head.Revision.Commit()), "no plan with this ID")
	s.approve(s.planIn(s.approvalFails(reviewed), "store has joined the plan"))
}

func TestApprovalOfAnEarlierReleaseCoversWhatItsMessageNamed(t *testing.T) {
	for volume, covers := range map[string]bool{"shop/pg": true, "shop/pg2": false} {
		t.Run(volume, func(t *testing.T) {
			s := siteWithData(t)
			s.pushAndSync(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
			record, plan := s.record("shop"), "p-12345678"
			old := &swarm.Problem{Kind: swarm.ProblemApproval, Plan: plan, Text: "its data stays in volume " + volume + " on n1"}
			must(t, s.manager.admitUpdate(t.Context(), "", revisions.Update(record, record.Head, old)))
			s.lead()
			s.pushAndSync(map[string]string{"keep/compose.yaml": web("1", "    command: [b]\n")})
			if !covers {
				plan = s.planIn(s.approvalFails(plan), "remains in volume shop/pg on")
				s.approvalFails(old.Plan)
			}
			s.approve(plan)
			s.settlesOn("shop", "new")
		})
	}
}

// Each text is in the format of release 0.4.0, which stored no risks.
func TestApprovalPendingInTheLastReleaseSurvivesTheUpgrade(t *testing.T) {
	const plan = "p-12345678"
	const hidden = "db would start without its data, which remains in volume shop/pg on n1: /data becomes volume shop/third; " +
		"revert the change to keep using the data, or run `gitswarm approve p-12345678`"
	const removed = "this change removes stack shop, which owns volumes; no service would use the data in shop/pg; " +
		"run `gitswarm approve p-12345678`"
	for name, test := range map[string]struct {
		files map[string]string
		text  string
	}{
		"hidden data": {database("third"), hidden},
		"build":       {builtOnThirdVolume(), hidden},
		"removal":     {map[string]string{"shop/compose.yaml": ""}, removed},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithData(t)
			s.pushAndSync(test.files)
			record := s.record("shop")
			record.Inputs.Build = "0.4.0"
			old := revisions.Update(record, record.Head, &swarm.Problem{Kind: swarm.ProblemApproval, Plan: plan, Text: test.text})
			s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{old}}})
			s.lead()
			s.pushAndSync(map[string]string{"README": "unrelated"})
			if s.approve(plan); record.Head.Unbuilt {
				s.finishBuild("a")
			}
			if record.Head.Content == "" {
				s.until("shop is removed", func(v *store.View) bool { _, exists := v.Stack("shop"); return !exists })
			} else {
				s.settlesOn("shop", "third")
			}
		})
	}
}

func TestRollbackIsNotApprovedByTheIDOfOtherRisks(t *testing.T) {
	s := siteWithData(t)
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
	s.approve(s.asks("shop", "shop/pg"))
	s.settlesOn("shop", "new")
	withoutRisks := approval.ID(control.Switch{}.Member(s.record("shop")))
	plan := s.planIn(s.approvalFails(withoutRisks), "shop/new")
	s.approve(plan)
	view := s.config.Store.View()
	change, _ := view.Change(view.LastChange())
	if part := change.Part("shop"); part.Approval.Plan != plan || len(part.Risks) != 1 || part.Risks[0].Data != "shop/new" {
		t.Errorf("recorded %+v", part)
	}
}

func TestPlanOfARenameIsNotBlockedByTheFormerStack(t *testing.T) {
	s := newSite(t)
	s.image("1")
	file := web("1", "    ports: [\"8080:80\", {target: 81, published: 8081, mode: host}]\n"+
		"networks: {default: {ipam: {config: [{subnet: 172.28.0.0/24}]}}}\n")
	s.push(map[string]string{"shop/compose.yaml": file})
	s.healthy("shop")
	s.pullRequest("rename", map[string]string{"shop/compose.yaml": "", "store/compose.yaml": file + "x-gitswarm: {was: shop}\n"})
	planned, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "rename"})
	must(t, err)
	if len(planned.Stacks) != 1 || planned.Stacks[0].Problem != nil {
		t.Errorf("planned %d stacks, the first with the problem %+v", len(planned.Stacks), planned.Stacks[0].Problem)
	}
}

func TestApprovalSeesAForcePushThatWasNotFetched(t *testing.T) {
	s := siteWithData(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": volumeCalled("new", "")})
	withdrawn := s.asks("shop", "shop/pg")
	s.git(s.repo, "reset", "-q", "--hard", "HEAD~")
	s.refuses(s.approvalFails(withdrawn), "the plan was superseded")
	s.settlesOn("shop", "pg")
}

func TestApprovalDoesNotNeedTheRepository(t *testing.T) {
	for _, fault := range []string{"fails", "hangs"} {
		t.Run(fault, func(t *testing.T) {
			s := newSite(t)
			s.image("1")
			forge, _ := s.serveOnForge("gitea")
			var broken atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case !broken.Load():
					forge.ServeHTTP(w, r)
				case fault == "hangs":
					<-t.Context().Done()
				default:
					w.WriteHeader(http.StatusBadGateway)
				}
			}))
			t.Cleanup(server.Close)
			s.source = "to be added"
			s.push(map[string]string{"shop/compose.yaml": web("1", "")})
			var err error
			s.source, err = s.manager.AddSource(t.Context(), control.NewSource{URL: server.URL + "/team/stacks", Branch: "main"}, "ana")
			must(t, err)
			plan := s.asks("shop", "first deployment")
			broken.Store(true)
			s.approve(plan)
			s.healthy("shop")
		})
	}
}
