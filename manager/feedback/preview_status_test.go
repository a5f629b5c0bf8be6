package feedback

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	previewStatus = "gitswarm-preview"
	previewURL    = "http://pr-7-shop.example.org"

	starting = "pending pr-7: starting"
	deployed = "success pr-7: deployed"
)

// awaitWrites waits for a few writes, but for less than pollInterval.
func awaitWrites() { advance(4 * minWriteInterval) }

func (h *harness) update(pull forgetest.Pull) {
	pull.Branch, pull.Base = "feature", "main"
	h.forge.Open(pull)
	h.reviewer.Announce("infra")
	awaitWrites()
}

func (h *harness) finishPreview(phase swarm.Phase) {
	h.finishRollout("pr-7-shop", phase)
	awaitWrites()
}

// startReview opens pull request 7 at commit a1, and waits for its first comment.
func (h *harness) startReview(config string) (stop func()) {
	h.push(config)
	h.open(7, "a1")
	defer awaitWrites()
	return h.review()
}

// applyFromCI starts or updates pr-7 without the reviewer.
func (h *harness) applyFromCI(commit string) {
	_, err := h.ApplyPreview(h.t.Context(), control.PreviewOrder{Source: "infra", Name: "pr-7", Ref: commit}, "ci")
	must(h.t, err)
	h.take("Preview")
	awaitWrites()
}

func (h *harness) removePreview() {
	_, err := h.EndPreview(h.t.Context(), "infra", "pr-7", "ana")
	must(h.t, err)
	awaitWrites()
}

// wantPreviewStatuses checks all preview statuses that a commit has got, each by its beginning.
func (h *harness) wantPreviewStatuses(commit string, want ...string) {
	h.t.Helper()
	var got []string
	for _, status := range h.forge.Statuses(commit) {
		if status.Context == previewStatus {
			got = append(got, status.State+" "+status.Text)
		}
	}
	for i := range min(len(got), len(want)) {
		if strings.HasPrefix(got[i], want[i]) {
			got[i] = want[i]
		}
	}
	equal(h.t, "statuses of "+commit, got, want)
}

// comment returns the only comment of pull request 7, after checking that it has the given parts.
func (h *harness) comment(parts ...string) string {
	h.t.Helper()
	all := h.forge.Comments(7)
	if len(all) != 1 {
		h.t.Fatalf("comments = %+v, want one", all)
	}
	contains(h.t, "comment", all[0].Text, parts...)
	return all[0].Text
}

func lacks(t *testing.T, what, got, part string) {
	t.Helper()
	if strings.Contains(got, part) {
		t.Errorf("%s = %q, want it without %q", what, got, part)
	}
}

func TestStatusSucceedsOnlyWhileTheURLServesTheCommit(t *testing.T) {
	for kind, failed := range map[string]string{"github": "failure", "gitlab": "failed", "gitea": "failure", "forgejo": "failure"} {
		run(t, func(t *testing.T, h *harness) {
			h.forge.Kind = kind
			h.startReview(strings.Replace(withPreviews, "gitea", kind, 1))
			h.finishPreview(swarm.PhaseHealthy)
			h.wantPreviewStatuses("a1", starting, deployed)
			equal(t, "target", h.forge.Target("a1", previewStatus), forgetest.Target{URL: previewURL})

			h.update(forgetest.Pull{Number: 7, Commit: "a2"})
			h.finishPreview(swarm.PhaseRolledBack)
			h.wantPreviewStatuses("a2", starting, failed+" pr-7: failed or was rolled back")
			lacks(t, "comment", h.comment("failed", "It serves `a1`, not the latest commit `a2`."), "container output")

			h.fail("Preview apply", failure.Conflict("privileged is not allowed", ""))
			h.update(forgetest.Pull{Number: 7, Commit: "a3"})
			h.wantPreviewStatuses("a3", failed+" pr-7: refused")
			h.comment("privileged is not allowed", "It serves `a1`, not the latest commit `a3`.")
			h.wantPreviewStatuses("a1", starting, deployed)
			equal(t, "recorded error", h.source().Unreviewed, "")
		})
	}
}

func TestIdlePreviewKeepsItsStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		h.finishPreview(swarm.PhaseHealthy)
		for _, idle := range []bool{true, false} {
			h.propose(store.Command{SetIdle: &store.SetIdle{Stacks: []swarm.StackName{"pr-7-shop"}, Idle: idle, Index: h.Store.View().Index()}})
			awaitWrites()
		}
		h.finishPreview(swarm.PhaseProgressing)
		h.wantPreviewStatuses("a1", starting, deployed)
	})
}

func TestPendingStatusEndsWhateverHappensToItsCommit(t *testing.T) {
	for want, event := range map[string]func(*harness){
		"superseded by a2": func(h *harness) { h.open(7, "a2") },
		"canceled, because the pull request was closed":   func(h *harness) { h.forge.Open(forgetest.Pull{Number: 7, Base: "main", Closed: true}) },
		"canceled, because the pull request now targets":  func(h *harness) { h.forge.Open(forgetest.Pull{Number: 7, Base: "release"}) },
		"canceled, because the pull request is no longer": func(h *harness) { h.push("") },
		"canceled, because automatic previews were":       func(h *harness) { h.push(withComments) },
		"has been removed":         (*harness).removePreview,
		"the preview was replaced": func(h *harness) { h.applyFromCI("a0") },
	} {
		run(t, func(t *testing.T, h *harness) {
			h.startReview(withPreviews)
			event(h)
			h.webhook()
			awaitWrites()
			h.wantPreviewStatuses("a1", starting, "error pr-7: "+want)
		})
	}
}

func TestPreviewThatCannotBeScheduledDoesNotStayPending(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		stop := h.startReview(withPreviews)
		h.finishPreview(swarm.PhaseWaiting)
		advance(14 * time.Minute)
		h.wantPreviewStatuses("a1", starting)
		stop()
		h.review()
		advance(time.Minute + pollInterval)
		h.comment("still starting")
		h.finishPreview(swarm.PhaseHealthy)
		h.wantPreviewStatuses("a1", starting, "failure pr-7: still starting after 15 minutes", deployed)
	})
}

func TestCommitThatTheForgeHasDroppedDoesNotBlockTheNextStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		h.forge.Forget("a1")
		h.update(forgetest.Pull{Number: 7, Commit: "a2"})
		h.wantPreviewStatuses("a2", starting)
		equal(t, "recorded error", h.source().Unreviewed, "")
	})
}

func TestForcePushBackToADeployedCommitIsPendingAgain(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		for _, next := range []string{"a2", "a1"} {
			h.finishPreview(swarm.PhaseHealthy)
			h.update(forgetest.Pull{Number: 7, Commit: next})
		}
		h.wantPreviewStatuses("a1", starting, deployed, starting)
	})
}

func TestCommitWithoutPreviewGetsAFinalStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.fail("Preview apply", &failure.Failure{Code: control.CodeUnchanged})
		h.startReview(withPreviews)
		h.wantPreviewStatuses("a1", "success pr-7: not needed, because it changes no stack")
		h.update(forgetest.Pull{Number: 8, Commit: "b1", Fork: true})
		h.wantPreviewStatuses("b1", "error pr-8: not started for a fork")
	})
}

func TestForkWithTheSameCommitDoesNotOverwriteTheStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		h.update(forgetest.Pull{Number: 3, Commit: "a1", Fork: true})
		h.update(forgetest.Pull{Number: 3, Commit: "a1", Fork: true, Closed: true})
		h.finishPreview(swarm.PhaseHealthy)
		h.wantPreviewStatuses("a1", starting, deployed)
	})
}

func TestNewLeaderNeitherRepeatsNorLosesAStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Lose(1)
		h.startReview(withPreviews)()
		h.open(7, "a2") // the first leader never learned that a1 is pending
		stop := h.review()
		awaitWrites()
		h.wantPreviewStatuses("a1", starting, "error pr-7: superseded")
		h.forge.Lose(1)
		h.finishPreview(swarm.PhaseHealthy)
		stop()
		stop = h.review()
		awaitWrites()
		stop()
		h.take("HTTP")
		h.review()
		awaitWrites()
		h.wantPreviewStatuses("a2", starting, deployed)
		h.wantCalls("HTTP", listPulls)
	})
}

func TestTokenWithoutPermissionForStatusesStillGetsCommentsAndPreviews(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.hook("HTTP POST /statuses", func(context.Context) error {
			h.forge.Refuse(&forgetest.Refusal{Code: http.StatusForbidden})
			return nil
		})
		h.hook("HTTP GET /issues", func(context.Context) error { h.forge.Refuse(nil); return nil })
		h.hook("HTTP PATCH", func(context.Context) error { h.forge.Refuse(nil); return nil })
		h.startReview(withPreviews)
		h.finishPreview(swarm.PhaseHealthy)
		h.comment("is running")
		contains(t, "recorded error", h.source().Unreviewed, "commit status gitswarm-preview", "the token needs the scope write:repository")
		advance(reviews.TryAgain)
		if attempts := len(h.take("HTTP POST /statuses")); attempts > 6 {
			t.Errorf("%d attempts in 5 minutes, want a backoff", attempts)
		}
		h.fail("HTTP POST /statuses", nil)
		h.forge.Refuse(nil)
		advance(reviews.TryAgain)
		h.wantPreviewStatuses("a1", deployed)
		equal(t, "recorded error", h.source().Unreviewed, "")
	})
}

func TestPreviewFromCIGetsItsStatusWithoutAWebhook(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withComments)
		h.wantPreviewStatuses("a1")
		h.applyFromCI("a1")
		h.finishPreview(swarm.PhaseHealthy)
		h.open(7, "a2")
		h.applyFromCI("a2")
		h.wantPreviewStatuses("a1", starting, deployed)
		h.wantPreviewStatuses("a2", starting)
		h.finishPreview(swarm.PhaseHealthy)

		h.update(forgetest.Pull{Number: 7, Commit: "a3"})
		h.wantPreviewStatuses("a3")
		lacks(t, "comment", h.comment("out of date", "It serves `a2`, not the latest commit `a3`."), "preview apply")

		h.update(forgetest.Pull{Number: 7, Commit: "a3", Closed: true})
		h.comment("was closed", "`gitswarm preview rm pr-7`")
		h.wantCalls("Preview")
		h.removePreview()
		h.comment("was closed", "no preview any more")
		equal(t, "number of reviews", len(h.source().Reviews), 0)
	})
}

func TestRemovedPreviewOfCIIsNotRestartedWithoutItsImages(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		h.open(7, "a2")
		h.applyFromCI("a2")
		h.removePreview()
		h.wantCalls("Preview apply")
		h.comment("was removed")
	})
}

func TestDeclinedRequestFromCIEndsTheStatus(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		stop := h.startReview(withComments)
		decline := func(ref string, err error) {
			h.reviewer.NoteDeclined(control.PreviewOrder{Name: "pr-7", Ref: ref}, err)
			awaitWrites()
		}
		decline("a0", errInjected)
		h.wantPreviewStatuses("a1")
		h.open(7, "a2")
		decline("a2", errInjected)
		stop()
		h.review()
		lacks(t, "comment", h.comment("could not start"), errInjected.Error())
		h.applyFromCI("a2")
		decline("a2", errInjected)
		h.wantPreviewStatuses("a2", "failure pr-7: refused", starting)

		h.forge.Open(forgetest.Pull{Number: 7, Commit: "a3", Branch: "main", Base: "main", Fork: true})
		decline("main", &failure.Failure{Code: control.CodeUnchanged}) // not the fork's branch
		h.wantPreviewStatuses("a3")
		decline("refs/pull/7/head", &failure.Failure{Code: control.CodeUnchanged})
		h.wantPreviewStatuses("a3", "success pr-7: not needed")
	})
}

func TestCommentTellsExpiryFromRemoval(t *testing.T) {
	for wait, want := range map[time.Duration]string{0: "was removed", previewTTL: "has expired"} {
		run(t, func(t *testing.T, h *harness) {
			h.startReview(withPreviews)
			h.finishPreview(swarm.PhaseHealthy)
			advance(wait)
			h.removePreview()
			advance(previewTTL)
			lacks(t, "comment", h.comment(want), previewURL)
			h.wantPreviewStatuses("a1", starting, deployed, deployed+", and has since")
			equal(t, "link", h.forge.Target("a1", previewStatus).URL, "")
			h.wantCalls("Preview apply", "Preview apply infra pr-7 a1")
		})
	}
}

func TestReopenedPullRequestReusesItsCommentAndGetsItsPreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.setPlan(swarm.ProblemLoad, "the plan")
		stop := h.startReview(withPreviews)
		h.finishPreview(swarm.PhaseHealthy)
		stop()
		h.review()
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Closed: true})
		lacks(t, "comment", h.comment("the plan", "was closed"), previewURL)
		h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "pr-7-shop", Version: h.stackVersion("pr-7-shop"), Gone: true}}})

		h.update(forgetest.Pull{Number: 7, Commit: "a1"})
		h.finishPreview(swarm.PhaseHealthy)
		h.comment("the plan", "is running", previewURL)
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Closed: true, Merged: true})
		h.comment("the plan", "was merged")
		h.wantPreviewStatuses("a1", starting, deployed, starting, deployed)
		equal(t, "number of reviews", len(h.source().Reviews), 0)
	})
}

func (h *harness) stackVersion(name swarm.StackName) uint64 {
	record, _ := h.Store.View().Stack(name)
	return record.Version
}

func TestClosingRemovesThePreviewEvenIfTheForgeRejectsWrites(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		h.forge.Refuse(&forgetest.Refusal{Code: http.StatusForbidden, Message: "locked"})
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Closed: true})
		h.wantCalls("Preview end", "Preview end infra pr-7")
		contains(t, "recorded error", h.source().Unreviewed, "locked")
		advance(closedRetryPeriod + pollInterval)
		equal(t, "number of reviews", len(h.source().Reviews), 0)
		equal(t, "recorded error", h.source().Unreviewed, "")
	})
}

func TestPullRequestThatClosesBetweenLeadersLosesItsPreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.hook("Preview apply", func(ctx context.Context) error { // the leader stops before it can record the start
			h.acceptPreview("shop", swarm.Preview{Name: "pr-7", Source: "infra", Ref: "a1"})
			return hang(ctx)
		})
		h.startReview(withPreviews)()
		h.forge.Open(forgetest.Pull{Number: 7, Base: "main", Closed: true})
		h.review()
		h.wantCalls("Preview end", "Preview end infra pr-7")
	})
}

func TestCommentFollowsThePreviewWhilePlanningFails(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withPreviews)
		h.finishPreview(swarm.PhaseHealthy)
		h.fail("Plan", errInjected)
		h.update(forgetest.Pull{Number: 7, Commit: "a2"})
		h.finishPreview(swarm.PhaseHealthy)
		h.comment("It serves `a2`.")
		contains(t, "recorded error", h.source().Unreviewed, errInjected.Error())
	})
}

func TestRefusedPreviewStartsAsSoonAsThereIsRoom(t *testing.T) {
	for name, makeRoom := range map[string]func(*harness){
		"removed": (*harness).removePreview,
		"idle": func(h *harness) {
			h.propose(store.Command{SetIdle: &store.SetIdle{Stacks: []swarm.StackName{"pr-7-shop"}, Idle: true, Index: h.Store.View().Index()}})
		},
		"limit raised": func(h *harness) { h.push(withPreviews); advance(pollInterval) },
	} {
		run(t, func(t *testing.T, h *harness) {
			h.startReview(withPreviews)
			h.fail("Preview apply", failure.Conflict("the limit is 1", ""))
			h.update(forgetest.Pull{Number: 8, Commit: "b1"})
			h.update(forgetest.Pull{Number: 9, Commit: "c1"})
			h.take("Preview")
			makeRoom(h)
			awaitWrites()
			equal(t, "retries after "+name, h.take("Preview apply"), []string{"Preview apply infra pr-8 b1", "Preview apply infra pr-9 c1"})
		})
	}
}

func TestEachSourceKeepsItsOwnStatusName(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.editSource(func(s *swarm.Source) { s.Environment = "prod" })
		h.startReview(withPreviews)
		equal(t, "name", h.forge.Statuses("a1")[0].Context, "gitswarm-preview/prod")
		second := h.source()
		second.ID = "second"
		h.propose(store.Command{PutSource: &second})
		h.fail("Preview apply second", errInjected)
		h.propose(store.Command{SawSource: &store.SawSource{Source: second.ID, Status: h.source().Status}})
		advance(2 * pollInterval)
		equal(t, "second name", h.forge.Statuses("a1")[1].Context, "gitswarm-preview/prod/main")
		h.propose(store.Command{RemoveSource: new(swarm.SourceID("infra"))})
		h.open(7, "a2")
		advance(listInterval + pollInterval)
		equal(t, "second name without the first source", h.forge.Statuses("a2")[0].Context, "gitswarm-preview/prod/main")
	})
}

func TestFastForwardKeepsPreviewAndDeploymentInTheirOwnPipelines(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Kind = "gitlab"
		config, commit := strings.Replace(withPreviews, "gitea", "gitlab", 1)+"commit_status: {forge: gitlab}\n", strings.Repeat("2", 40)
		h.push(config)
		h.lead(New(h.Config).Lead)
		h.review()
		h.update(forgetest.Pull{Number: 7, Commit: commit})
		equal(t, "merged commit", h.push(config, "shop").Commit(), commit)
		h.update(forgetest.Pull{Number: 7, Commit: commit, Closed: true, Merged: true})
		h.wantPreviewStatuses(commit, starting, "canceled pr-7: canceled, because the pull request was merged")
		equal(t, "ref of the preview", h.forge.Target(commit, previewStatus).Ref, "feature")
		equal(t, "ref of the deployment", h.forge.Target(commit, "gitswarm").Ref, "main")
	})
}
