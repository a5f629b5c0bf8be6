package feedback

import (
	"bytes"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const rolledBack = "gitswarm failure: c-1: shop was rolled back" + detailsHint

// wantShown waits for the reporter, and checks the newest status of a commit.
func (h *harness) wantShown(revision swarm.Revision, want string) {
	h.t.Helper()
	advance(settle)
	got := ""
	for _, s := range h.forge.Statuses(revision.Commit()) {
		got = s.Context + " " + s.State + ": " + s.Text
	}
	equal(h.t, "status of "+revision.Short(), got, want)
}

// moveHead makes a source read a commit that was pushed before.
func (h *harness) moveHead(source swarm.SourceID, head swarm.Revision, stacks ...store.AcceptStack) {
	h.t.Helper()
	accept := &store.AcceptStacks{Source: source, Status: swarm.SourceStatus{Head: head}, Stacks: stacks}
	h.propose(h.Store.Recorded(store.Command{AcceptStacks: accept}))
}

func TestPushDuringRolloutHidesNeitherItsFailureNorItsRetry(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		broken := h.push(withStatus, "blog", "shop")
		h.report()
		readme := h.push(withStatus)
		const unchanged = "gitswarm success: c-2: no stacks changed"
		h.wantShown(readme, unchanged+", but main@1111111 is not deployed yet")
		h.finishRollout("shop", swarm.PhaseRolledBack)
		h.wantShown(broken, rolledBack) // while blog is still open
		h.wantShown(readme, unchanged+", but shop from main@1111111 was not deployed: rolled-back")
		h.finishRollout("blog", swarm.PhaseHealthy)
		advance(settle)
		h.wantStatuses(broken, pending, rolledBack)

		h.propose(h.Store.Recorded(store.Command{Operate: &store.Operate{Stack: "shop", Retry: true}}))
		h.wantShown(broken, "gitswarm pending: c-3: rollout in progress")
		h.finishRollout("shop", swarm.PhaseHealthy)
		h.wantShown(broken, "gitswarm success: c-3: all changed stacks are healthy")
		h.wantShown(readme, unchanged)
	})
}

func TestStatusesOutlastAnOutageAndAnElectionAndThenCostNothing(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		first := h.push(withStatus, "shop")
		stop := h.report()
		h.fail("HTTP", errInjected)
		h.finishRollout("shop", swarm.PhaseRolledBack)
		second := h.push(withStatus, "shop")
		advance(settle)
		stop()
		third := h.push(withStatus, "shop")
		h.finishRollout("shop", swarm.PhaseFailed)
		h.fail("HTTP", nil)
		stop = h.report()
		h.wantStatuses(first, pending, rolledBack)
		h.wantStatuses(second, "gitswarm error: c-2: superseded by main@3333333 (c-3)")
		h.wantStatuses(third, "gitswarm failure: c-3: shop failed"+detailsHint)

		stop()
		h.take("HTTP")
		index := h.Store.View().Index()
		h.report()
		advance(time.Minute)
		h.wantCalls("HTTP")
		equal(t, "log index", h.Store.View().Index(), index)
	})
}

func TestGreenCommitTurnsRedIfItFailsAfterAForcePush(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.report()
		first := h.push(withStatus, "shop")
		h.finishRollout("shop", swarm.PhaseHealthy)
		h.wantShown(first, healthy)
		shop, _ := h.Store.View().Stack("shop")
		h.push(withStatus, "shop")
		h.finishRollout("shop", swarm.PhaseHealthy)
		h.moveHead("infra", first, store.AcceptStack{Name: "shop", Head: shop.Head})
		h.finishRollout("shop", swarm.PhaseFailed)
		h.wantShown(first, "gitswarm failure: c-3: shop failed"+detailsHint)
	})
}

func TestCommitWhoseRequestsStillFailIsRedWhileAnotherStackIsPending(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		head := h.push(withStatus, "blog", "shop")
		h.report()
		shop, _ := h.Store.View().Stack("shop")
		rollout := &swarm.Rollout{
			ID: 1, To: shop.Accepted, Phase: swarm.PhaseHealthy,
			Verifications: []swarm.Verification{{FailingSince: time.Now()}},
		}
		h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: shop.Version, Rollout: rollout}}})
		const red = "gitswarm failure: c-1: shop was deployed, but its requests still fail" + detailsHint
		h.wantShown(head, red)
		h.finishRollout("blog", swarm.PhaseHealthy)
		h.wantShown(head, red)
	})
}

func TestCommitIsNotGreenWhileAServiceThatItLeftAloneIsDown(t *testing.T) {
	const (
		waiting = "gitswarm pending: c-2: waiting for shop to become healthy" + detailsHint
		red     = "gitswarm failure: c-2: shop" + notHealthy + detailsHint
		green   = "gitswarm success: c-2: stack shop is healthy"
	)
	addTask := func(h *harness, state swarm.TaskState) {
		shop, _ := h.Store.View().Stack("shop")
		h.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady}})
		task := swarm.Task{ID: "t1", Service: "shop/web", Slot: 1, Node: "n1", Desired: swarm.DesiredRun}
		task.Status = swarm.TaskStatus{State: state, Since: time.Now().Add(-time.Hour)}
		h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: shop.Version, Create: []swarm.Task{task}}}})
	}
	for name, test := range map[string]struct {
		then func(*harness)
		want []string
	}{
		"crashed":    {func(h *harness) { addTask(h, swarm.TaskFailed) }, []string{waiting, red}},
		"starts":     {func(h *harness) { addTask(h, swarm.TaskHealthy) }, []string{waiting, green}},
		"never runs": {func(*harness) { advance(replicaPatience + statusInterval) }, []string{waiting, red}},
		"recovers": {func(h *harness) {
			advance(replicaPatience + statusInterval)
			addTask(h, swarm.TaskHealthy)
		}, []string{waiting, red, green}},
		"replaced": {func(h *harness) {
			advance(replicaPatience + statusInterval)
			h.push(withStatus, "shop")
			h.finishRollout("shop", swarm.PhaseHealthy)
		}, []string{waiting, red}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				head := h.push(withStatus)
				content := swarm.Rendered{Revision: head, Content: "replicated"}
				h.moveHead("infra", head, store.AcceptStack{Name: "shop", Head: content})
				shop, _ := h.Store.View().Stack("shop")
				h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{
					Stack: "shop", Version: shop.Version, Healthy: &content,
					Rollout: &swarm.Rollout{ID: 1, To: content, Phase: swarm.PhaseHealthy},
				}}})
				h.report()
				test.then(h)
				advance(statusInterval + settle)
				h.wantStatuses(head, test.want...)
			})
		})
	}
}

func TestGreenCommitThatIsDeployedAgainIsJudgedAgain(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.report()
		first := h.push(withStatus, "shop")
		h.finishRollout("shop", swarm.PhaseHealthy)
		advance(settle)
		h.push(withStatus, "shop")
		advance(settle)

		content := swarm.Rendered{Revision: first, Content: "replicated"} // its replica never starts
		h.moveHead("infra", first, store.AcceptStack{Name: "shop", Head: content})
		shop, _ := h.Store.View().Stack("shop")
		h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{
			Stack: "shop", Version: shop.Version, Healthy: &content,
			Rollout: &swarm.Rollout{ID: 2, To: content, Phase: swarm.PhaseHealthy},
		}}})
		advance(settle)
		h.wantStatuses(first, healthy, "gitswarm pending: c-3: waiting for shop to become healthy"+detailsHint)
	})
}

func TestVariableThatRepairsACommitTurnsItGreen(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		head := h.push(withStatus, "shop")
		h.finishRollout("shop", swarm.PhaseRolledBack)
		h.propose(h.Store.Recorded(store.Command{PutVariables: &store.PutVariables{Stack: "shop", Content: "values"}}))
		h.report()()
		h.wantShown(head, rolledBack)
		h.moveHead("infra", head, store.AcceptStack{Name: "shop", Head: swarm.Rendered{Revision: head, Content: "fixed", Variables: "values"}})
		h.finishRollout("shop", swarm.PhaseHealthy)
		h.report()
		h.wantShown(head, "gitswarm success: c-2: stack shop is healthy")
	})
}

func TestRefusedCommitIsRedEvenIfTheLeaderHasNoOtherCommit(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		head, refused := h.push(withStatus), swarm.NewRevision("main", "bad")
		h.report()()
		delete(h.commits, head)
		status := swarm.SourceStatus{Head: head, Refused: []swarm.Revision{refused}, RefusedReason: "unknown key"}
		h.propose(h.Store.Recorded(store.Command{SawSource: &store.SawSource{Source: "infra", Status: status}}))
		h.report()
		h.wantStatuses(refused, "gitswarm failure: c-2: the commit was refused"+detailsHint)
	})
}

func TestEnablingStatusesDoesNotReportThePast(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		old := h.push("")
		advance(time.Minute)
		head := h.push(withStatus)
		h.report()
		h.wantStatuses(old)
		h.wantStatuses(head, "gitswarm success: c-2: no stacks changed")
	})
}

func TestCommitsFromBeforeAnUpgradeReachAFinalStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.unrecorded = true
		first := h.push(withStatus, "shop")
		h.report()
		second := h.push(withStatus, "shop")
		h.wantShown(first, "gitswarm error: superseded by main@2222222")
		h.unrecorded = false
		h.wantShown(h.push(withStatus), "gitswarm success: c-1: no stacks changed, but shop from main@2222222 is not deployed")
		h.finishRollout("shop", swarm.PhaseFailed)
		h.wantShown(second, "gitswarm failure: failed"+detailsHint)
	})
}

func TestSourcesOfOneRepositoryKeepDistinctNames(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		head, next := h.push(withStatus), h.push(withStatus)
		h.moveHead("infra", head)
		advance(time.Second)
		other := swarm.Source{ID: "apps", URL: "git@forge.invalid:team/stacks", Credential: h.source().Credential}
		h.propose(store.Command{PutSource: &other})
		h.moveHead("apps", head)
		h.report()()
		h.wantStatuses(head, "gitswarm success: c-3: no stacks changed", "gitswarm/main success: c-4: no stacks changed")
		equal(t, "comment label", commentLabel(h.Store.View(), h.source()), "infra")

		h.propose(store.Command{RemoveSource: new(swarm.SourceID("infra"))})
		h.propose(store.Command{PutSource: &other})
		h.moveHead("apps", next)
		h.report()
		h.wantShown(next, "gitswarm/main success: c-5: no stacks changed")
	})
}

// pickyForge rejects the statuses that quote a container.
type pickyForge struct{ *harness }

func (f pickyForge) RoundTrip(req *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(req.Body)
	if req.Body = io.NopCloser(bytes.NewReader(body)); bytes.Contains(body, []byte("container output")) {
		return &http.Response{StatusCode: http.StatusUnprocessableEntity, Body: http.NoBody}, f.called(req.Context(), "Rejected", string(body))
	}
	return f.harness.RoundTrip(req)
}

func TestRejectedStatusIsPostedOnceWithoutItsReasonAndLink(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		cluster, _ := h.Store.View().Cluster()
		cluster.Settings.API.Domain = "cluster.example.org"
		h.propose(store.Command{PutCluster: &cluster})
		h.Client = pickyForge{h}
		head := h.push("commit_status: {forge: gitea, reasons: true}\n", "blog", "shop")
		h.finishRollout("shop", swarm.PhaseFailed)
		h.report()()
		h.report()
		h.wantStatuses(head, "gitswarm failure: c-1: shop failed")
		h.wantCalls("Rejected", `Rejected {"context":"gitswarm","description":"c-1: shop failed: container output",`+
			`"state":"failure","target_url":"https://cluster.example.org`+changelog.PagePath(1)+`"}`)
	})
}

func TestUnchangedCommitMentionsAManualRollbackUntilItIsRetried(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		for range 2 {
			h.push(withStatus, "shop")
			h.finishRollout("shop", swarm.PhaseHealthy)
		}
		h.report()
		first, _ := h.Store.View().Change(1)
		h.propose(h.Store.Recorded(store.Command{Operate: &store.Operate{Stack: "shop", Rollback: &first.Parts[0].To}}))
		readme := h.push(withStatus)
		const unchanged = "gitswarm success: c-4: no stacks changed"
		h.wantShown(readme, unchanged+", but shop from main@2222222 is not deployed: it was rolled back")
		h.propose(h.Store.Recorded(store.Command{Operate: &store.Operate{Stack: "shop", Retry: true}}))
		h.wantShown(readme, unchanged)
	})
}

func TestUnchangedCommitMentionsAppliedContent(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		first := h.push(withStatus, "shop")
		h.report()
		h.finishRollout("shop", swarm.PhaseHealthy)
		hotfix := swarm.Rendered{Revision: swarm.NewRevision("applied", "a"), Content: "hotfix"}
		apply := store.AcceptStack{Name: "shop", Head: hotfix, Applied: &swarm.Applied{By: "root", Reason: "urgent"}}
		h.propose(h.Store.Recorded(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{apply}}}))
		h.finishRollout("shop", swarm.PhaseHealthy)
		want := "no stacks changed, but shop from " + first.Short() + " is not deployed: other content was applied"
		h.wantShown(h.push(withStatus), "gitswarm success: c-3: "+want)
	})
}

func TestFailureNamesTheChangeThatFailed(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		commit := h.push(withStatus, "blog", "shop")
		h.report()
		h.finishRollout("blog", swarm.PhaseRolledBack)
		h.finishRollout("shop", swarm.PhaseRolledBack)
		retry := func(stack swarm.StackName, phase swarm.Phase) {
			advance(settle)
			h.propose(h.Store.Recorded(store.Command{Operate: &store.Operate{Stack: stack, Retry: true}}))
			h.finishRollout(stack, phase)
		}
		retry("blog", swarm.PhaseHealthy)
		h.wantShown(commit, rolledBack)
		retry("shop", swarm.PhaseFailed)
		h.wantShown(commit, "gitswarm failure: c-3: shop failed"+detailsHint)
	})
}
