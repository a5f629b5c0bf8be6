package feedback

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	withComments = "pull_requests: {forge: gitea, comment: true}\n"
	withPreviews = "pull_requests: {forge: gitea, comment: true, preview: true}\npreviews: {host: \"{name}.{host}\"}\n"

	listPulls = "HTTP GET /pulls"
	plan7     = "Plan infra refs/pull/7/head into=main fork=false"
)

func (h *harness) review() (stop func()) {
	h.reviewer = NewReviewer(h.Config, h)
	h.reviewer.Planner, h.reviewer.Links = h, h
	return h.lead(h.reviewer.Lead)
}

func (h *harness) open(number int, commit string) {
	h.forge.Open(forgetest.Pull{Number: number, Commit: commit, Branch: "feature", Base: "main"})
}

// webhook announces a change on the forge and waits for one comment to be written.
func (h *harness) webhook() {
	h.reviewer.Announce("infra")
	advance(minWriteInterval)
}

// setPlan makes plans show a problem with the given text. They depend only on shop.yaml.
func (h *harness) setPlan(kind swarm.ProblemKind, text string) {
	h.locked(func() {
		h.plan = control.PlanResult{
			Merge:  &control.PlannedMerge{Into: h.source().Status.Head, Needs: []string{"shop.yaml"}},
			Stacks: []control.StackPlan{{Name: "blog"}, {Name: "shop", Problem: &swarm.Problem{Kind: kind, Text: text}}},
		}
	})
}

// wantComment checks that a pull request has exactly one comment, and returns it.
func (h *harness) wantComment(number, edits int, parts ...string) forgetest.Note {
	h.t.Helper()
	all := h.forge.Comments(number)
	if len(all) != 1 || all[0].Edits != edits {
		h.t.Fatalf("comments on %d = %+v, want one with %d edits", number, all, edits)
	}
	contains(h.t, "comment", all[0].Text, parts...)
	return all[0]
}

func TestCommentIsEditedOnlyWhenThePlanChanges(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.editSource(func(s *swarm.Source) { s.Environment = "prod" })
		h.push(withComments, "shop")
		h.setPlan(swarm.ProblemLoad, "first plan")
		h.open(7, "a1")
		stop := h.review()
		comment := h.wantComment(7, 0, "**prod**", "first plan")
		equal(t, "recorded comment", h.source().Reviews[0].Comment, comment.ID)
		h.wantCalls("Plan", plan7)

		h.take("HTTP")
		index := h.Store.View().Index()
		h.open(7, "a2")
		h.setPlan(swarm.ProblemLoad, "second plan")
		advance(listInterval - time.Second)
		h.wantCalls("HTTP")
		h.wantCalls("Commit", "Commit")
		equal(t, "log index", h.Store.View().Index(), index)
		advance(time.Second)
		h.wantCalls("HTTP", listPulls, "HTTP PATCH /issues/comments/1")
		h.wantComment(7, 1, "second plan")
		h.wantCalls("Plan", plan7)

		h.push(withComments, "shop") // changes a file that the plan depends on
		h.setPlan(swarm.ProblemLoad, "second plan")
		advance(pollInterval)
		h.wantCalls("Plan", plan7)
		stop()
		h.review()
		h.wantCalls("Plan")
		h.wantComment(7, 1)
		h.wantLog()
	})
}

func TestBaseCommitReplansOnlyIfItAffectsThePlan(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		h.open(7, "a1")
		h.review()
		h.setPlan(swarm.ProblemLoad, "plan")
		h.push(withComments, "blog") // the first plan listed no dependencies, so any file affects it
		advance(pollInterval)
		h.wantCalls("Plan", plan7, plan7)
		h.push(withComments, "blog")
		advance(pollInterval)
		h.wantCalls("Plan")
	})
}

func TestCommentIsFoundByItsSecretMarker(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		h.open(7, "a1")
		h.forge.Lose(1)
		stop := h.review()
		contains(t, "recorded error", h.source().Unreviewed, "pull request 7: ")
		stop()
		h.review()
		first := h.wantComment(7, 1)
		equal(t, "recorded comment", h.source().Reviews[0].Comment, first.ID)
		equal(t, "recorded error", h.source().Unreviewed, "")

		h.forge.Comment(8, first.Text) // another user copies the marker of 7
		h.open(8, "b1")
		h.webhook()
		if all := h.forge.Comments(8); len(all) != 2 || all[0].Edits != 0 {
			t.Errorf("comments on 8 = %+v, want the copy untouched and a new comment", all)
		}

		h.forge.Delete(first.ID)
		h.setPlan(swarm.ProblemLoad, "new plan")
		h.open(7, "a2")
		h.webhook()
		equal(t, "recorded comment after deletion", h.source().Reviews[0].Comment, h.wantComment(7, 0, "new plan").ID)
	})
}

func TestFailedEditIsRetriedLaterWithoutReplanning(t *testing.T) {
	for _, failing := range [][]string{{"HTTP PATCH"}, {"HTTP PATCH", "HTTP GET /issues"}} {
		run(t, func(t *testing.T, h *harness) {
			h.push(withComments)
			h.open(7, "a1")
			h.review()
			before := h.source().Reviews
			for _, prefix := range failing {
				h.fail(prefix, errInjected)
			}
			h.setPlan(swarm.ProblemLoad, "new plan")
			h.open(7, "a2")
			h.webhook()
			contains(t, "recorded error", h.source().Unreviewed, "pull request 7: ", errInjected.Error())
			equal(t, "reviews", h.source().Reviews, before)
			h.wantCalls("HTTP PATCH", "HTTP PATCH /issues/comments/1")
			for _, prefix := range failing {
				h.fail(prefix, nil)
			}
			advance(reviews.TryAgain - pollInterval)
			h.wantComment(7, 0)
			advance(2 * pollInterval)
			h.wantComment(7, 1, "new plan")
			h.wantCalls("Plan", plan7, plan7)
			equal(t, "recorded error", h.source().Unreviewed, "")
		})
	}
}

func TestRateLimitPausesReviewsAndIsNotAnError(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		h.open(7, "a1")
		h.review()
		h.take("HTTP")
		h.forge.Refuse(&forgetest.Refusal{Code: http.StatusTooManyRequests, Header: map[string]string{"Retry-After": "20"}})
		h.setPlan(swarm.ProblemLoad, "new plan")
		h.open(7, "a2")
		h.open(6, "b1")
		h.webhook()
		h.forge.Refuse(nil)
		advance(19 * time.Second)
		h.wantCalls("HTTP", listPulls, "HTTP PATCH /issues/comments/1")
		equal(t, "recorded error", h.source().Unreviewed, "")
		h.wantLog("will retry")
		advance(2 * pollInterval)
		h.wantComment(7, 1, "new plan")
		h.wantComment(6, 0)
	})
}

func TestWritesAreSpacedAndNewPushOvertakesBacklog(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		for number := 1; number <= 4; number++ {
			h.open(number, "a1")
		}
		h.review()
		h.wantCalls("HTTP POST", "HTTP POST /issues/4/comments")
		h.setPlan(swarm.ProblemLoad, "new plan")
		h.open(4, "a2")
		for range 40 { // more than any queue holds
			h.reviewer.Announce("infra")
			h.reviewer.Announce("unknown")
		}
		for _, want := range []string{"POST /issues/3/comments", "PATCH /issues/comments/1", "POST /issues/2/comments", "POST /issues/1/comments"} {
			advance(minWriteInterval)
			h.wantCalls("HTTP P", "HTTP "+want)
		}
	})
}

func TestPlanFailureAffectsOnlyItsPullRequest(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		for number := 1; number <= 5; number++ {
			h.open(number, "a1")
		}
		h.fail("Plan infra refs/pull/5/", errInjected)
		h.hook("Plan infra refs/pull/4/", hang)
		h.fail("Plan infra refs/pull/3/head into=main", gitsync.ErrApart)
		h.fail("Plan infra refs/pull/2/", &gitsync.ListingError{Findings: []swarm.Finding{{Text: "unknown key"}}})
		h.review()
		advance(planTimeout + pollInterval)
		h.wantCalls("Plan infra refs/pull/3/", "Plan infra refs/pull/3/head into=main fork=false", "Plan infra refs/pull/3/head into= fork=false")
		h.wantComment(3, 0)
		h.wantComment(2, 0, "cannot be deployed", "unknown key")
		h.wantComment(1, 0)
		equal(t, "comments on 4 and 5", len(h.forge.Comments(4))+len(h.forge.Comments(5)), 0)
		equal(t, "recorded error", h.source().Unreviewed, "pull request 4: "+context.DeadlineExceeded.Error())

		h.forge.Open(forgetest.Pull{Number: 4, Closed: true})
		h.webhook()
		equal(t, "recorded error after closing 4", h.source().Unreviewed, "pull request 5: "+errInjected.Error())
	})
}

func TestBlockedPlanIsRecomputedUntilItIsComplete(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		h.setPlan(swarm.ProblemWaiting, "image is missing")
		h.open(7, "a1")
		h.review()
		h.setPlan(swarm.ProblemLoad, "image was found")
		advance(reviews.TryAgain - time.Second)
		h.wantComment(7, 0, "image is missing")
		advance(time.Second)
		h.wantComment(7, 1, "image was found")
		advance(reviews.TryAgain + pollInterval)
		h.wantCalls("Plan", plan7, plan7)
	})
}

func TestNoCommentIsPostedWithoutClusterSecret(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		cluster, _ := h.Store.View().Cluster()
		cluster.SecretName = nil
		h.propose(store.Command{PutCluster: &cluster})
		h.push(withComments)
		h.open(7, "a1")
		h.review()
		h.wantCalls("HTTP", listPulls)
		contains(t, "recorded error", h.source().Unreviewed, "cluster secret")
	})
}

func TestSourceIsReviewedOnlyWhileActiveAndConfigured(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.open(7, "a1")
		h.review()
		h.wantCalls("Commit") // the source has no head yet
		h.push("")
		advance(pollInterval)
		h.fail("Commit", fs.ErrNotExist)
		h.push(withComments)
		advance(pollInterval)
		h.editSource(func(s *swarm.Source) { s.Suspended = "freeze" })
		h.fail("Commit", nil)
		advance(pollInterval)
		h.wantCalls("HTTP")
		h.wantLog()
		h.editSource(func(s *swarm.Source) { s.Suspended = "" })
		advance(pollInterval)
		h.wantComment(7, 0)

		source, head := h.source(), h.source().Status
		h.propose(store.Command{RemoveSource: &source.ID})
		h.open(8, "b1")
		h.webhook()
		h.wantCalls("Plan", plan7)
		source.ID = "added"
		h.propose(store.Command{PutSource: &source})
		h.propose(store.Command{SawSource: &store.SawSource{Source: source.ID, Status: head}})
		advance(2 * pollInterval)
		h.wantComment(8, 0)

		h.propose(store.Command{RemoveSource: &source.ID})
		source.ID = "infra"
		h.propose(store.Command{PutSource: &source})
		h.push("pull_requests: {unknown: 1}\n")
		advance(2 * pollInterval)
		h.wantLog("gitswarm.yaml")
	})
}

func TestListFailureIsRecordedAndRetried(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		h.fail(listPulls, errInjected)
		h.review()
		contains(t, "recorded error", h.source().Unreviewed, errInjected.Error())
		advance(forgeBackoff - time.Second)
		h.wantCalls("HTTP", listPulls)
		h.editSource(func(s *swarm.Source) { s.Credential = "" })
		advance(time.Second)
		contains(t, "recorded error", h.source().Unreviewed, "under pull_requests")
		h.push("")
		advance(forgeBackoff)
		equal(t, "recorded error without pull_requests", h.source().Unreviewed, "")
		h.wantLog(errInjected.Error(), "no API token")
	})
}

func TestWebhookEndsTheBackoffAfterAFailedList(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		h.fail(listPulls, errInjected)
		h.review()
		h.fail(listPulls, nil)
		h.open(7, "a1")
		h.webhook()
		h.wantComment(7, 0)
	})
}

func TestCommentFollowsStateOfPreview(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withPreviews)
		h.open(7, "a1")
		h.acceptPreview("wiki", swarm.Preview{Name: "pr-7", Source: "another", Ref: "a1"})
		h.review()
		advance(minWriteInterval)
		h.wantCalls("Preview", "Preview apply infra pr-7 a1")
		h.wantComment(7, 0, "is starting", "It does not serve `a1`", "http://pr-7-shop.example.org", "`gitswarm preview inspect pr-7` prints")
		h.acceptPreview("blog", swarm.Preview{Name: "pr-7", Source: "infra", Ref: "a1", Login: "password"})
		h.finishRollout("pr-7-shop", swarm.PhaseHealthy)
		for i, step := range []struct {
			phase swarm.Phase
			want  string
		}{{swarm.PhaseWaiting, "is starting"}, {swarm.PhaseFailed, "preview failed"}, {swarm.PhaseHealthy, "is running"}, {swarm.PhaseRolledBack, "preview failed"}, {swarm.PhaseHealthy, "is running"}} {
			h.finishRollout("pr-7-blog", step.phase)
			advance(pollInterval)
			h.wantComment(7, i+1, step.want, "pr-7-blog.example.org", "pr-7-shop.example.org")
		}
		h.propose(store.Command{SetIdle: &store.SetIdle{Stacks: []swarm.StackName{"pr-7-blog"}, Idle: true, Index: h.Store.View().Index()}})
		advance(pollInterval)
		h.wantComment(7, 6, "is idle")
		h.wantCalls("Plan", plan7)

		h.open(7, "a2")
		h.webhook()
		h.wantCalls("Preview", "Preview apply infra pr-7 a2")
		advance(pollInterval)
		h.wantComment(7, 7, "is starting", "It serves `a1`, not the latest commit `a2`.") // the healthy rollout is that of the previous commit
	})
}

func TestPreviewIsRemovedWithItsPullRequest(t *testing.T) {
	for name, tt := range map[string]struct {
		end     func(*harness)
		reviews int
	}{
		"closed":            {func(h *harness) { h.forge.Open(forgetest.Pull{Number: 7, Base: "main", Closed: true}) }, 0},
		"retargeted":        {func(h *harness) { h.forge.Open(forgetest.Pull{Number: 7, Base: "release"}) }, 0},
		"feature disabled":  {func(h *harness) { h.push("") }, 0},
		"previews disabled": {func(h *harness) { h.push(withComments) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				h.push(withPreviews)
				h.open(7, "a1")
				h.review()
				equal(t, "recorded preview", h.source().Reviews[0].Preview, "a1")
				tt.end(h)
				h.webhook()
				advance(2 * pollInterval)
				h.wantCalls("Preview", "Preview apply infra pr-7 a1", "Preview end infra pr-7")
				equal(t, "number of reviews", len(h.source().Reviews), tt.reviews)
				for _, review := range h.source().Reviews {
					equal(t, "recorded preview", review.Preview, "")
				}
			})
		})
	}
}

func TestReviewIsKeptUntilClosureIsConfirmedAndPreviewIsRemoved(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withPreviews)
		h.open(7, "a1")
		h.review()
		h.take("Preview")
		h.forge.Open(forgetest.Pull{Number: 7, Closed: true})
		h.hook("HTTP GET /pulls/7", func(context.Context) error { h.open(7, "a1"); return nil }) // only the list omits it
		h.webhook()
		h.forge.Open(forgetest.Pull{Number: 7, Closed: true})
		h.fail("HTTP GET /pulls/7", errInjected)
		h.webhook()
		h.wantCalls("Preview")
		contains(t, "recorded error", h.source().Unreviewed, "read pull request 7")

		h.fail("HTTP GET /pulls/7", nil)
		h.fail("Preview end", errInjected)
		advance(forgeBackoff + pollInterval)
		equal(t, "recorded error", h.source().Unreviewed, "pull request 7: "+errInjected.Error())
		equal(t, "number of reviews", len(h.source().Reviews), 1)
		h.fail("Preview end", nil)
		advance(pollInterval)
		equal(t, "number of reviews", len(h.source().Reviews), 0)
		equal(t, "recorded error", h.source().Unreviewed, "")
	})
}

func TestRefusedPreviewIsRetriedUnlessNothingChanged(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withPreviews)
		h.open(7, "a1")
		h.open(8, "b1")
		h.forge.Open(forgetest.Pull{Number: 9, Commit: "c1", Base: "main", Fork: true})
		h.fail("Preview apply infra pr-7", failure.Conflict("image is not built", ""))
		h.fail("Preview apply infra pr-8", fmt.Errorf("preview: %w", &failure.Failure{Code: control.CodeUnchanged}))
		h.review()
		advance(reviews.TryAgain - pollInterval)
		h.wantCalls("Preview", "Preview apply infra pr-8 b1", "Preview apply infra pr-7 a1")
		h.wantComment(7, 0, "could not start", "image is not built")
		h.wantComment(8, 0, "No preview is needed, because it changes no stack.")
		h.wantComment(9, 0, "No preview was started")
		h.wantCalls("Plan infra refs/pull/9/", "Plan infra refs/pull/9/head into=main fork=true")
		equal(t, "recorded error", h.source().Unreviewed, "")

		index := h.Store.View().Index()
		advance(3 * pollInterval)
		h.wantCalls("Preview", "Preview apply infra pr-7 a1")
		equal(t, "log index after the same refusal", h.Store.View().Index(), index)
		h.push(withComments)
		advance(2 * pollInterval)
		h.wantCalls("Preview") // there is nothing to remove
		equal(t, "recorded refusal", h.source().Reviews[0].Refused, "")
	})
}

func TestLeadWaitsForItsWorkers(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withComments)
		finished := false
		h.hook("HTTP", func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(time.Second)
			finished = true
			return ctx.Err()
		})
		h.review()()
		equal(t, "request finished before Lead returned", finished, true)
	})
}
