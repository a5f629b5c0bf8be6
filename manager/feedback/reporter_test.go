package feedback

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	withStatus = "commit_status: {forge: gitea}\n"
	pending    = "gitswarm pending: c-1: rollout in progress"
	healthy    = "gitswarm success: c-1: stack shop is healthy"
	settle     = 3 * debounceDelay // enough for a store change and the changes that it causes
)

func (h *harness) report() (stop func()) { return h.lead(New(h.Config).Lead) }

func (h *harness) wantStatuses(revision swarm.Revision, want ...string) {
	h.t.Helper()
	var got []string
	for _, s := range h.forge.Statuses(revision.Commit()) {
		got = append(got, s.Context+" "+s.State+": "+s.Text)
	}
	equal(h.t, "statuses of "+revision.Short(), got, want)
}

func TestEachStatusIsPostedOnceAcrossLeaders(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		stop := h.report()
		h.wantCalls("Commit") // the source has no head yet
		head := h.push(withStatus, "shop")
		advance(debounceDelay - time.Millisecond)
		h.wantCalls("HTTP")
		advance(settle)
		index := h.Store.View().Index()
		advance(time.Minute)
		read, write := "HTTP GET /commits/"+head.Commit()+"/status", "HTTP POST /statuses/"+head.Commit()
		h.wantCalls("HTTP", read, write)
		equal(t, "log index", h.Store.View().Index(), index)

		stop()
		stop = h.report()
		h.wantCalls("HTTP", read)
		h.finishRollout("shop", swarm.PhaseHealthy)
		advance(settle)
		h.wantCalls("HTTP", write)

		h.finishRollout("shop", swarm.PhaseFailed) // success is final
		advance(settle)
		stop()
		h.report()
		h.push("")
		advance(time.Minute)
		h.wantCalls("HTTP")
		equal(t, "progress without commit_status", h.source().Statuses, swarm.StatusProgress{})
		h.wantStatuses(head, pending, healthy)
		h.wantLog()
	})
}

func TestStatusWithoutRecordDescribesOnlyStacksOfTheCommit(t *testing.T) {
	const pending = "gitswarm pending: rollout in progress"
	type names = []swarm.StackName
	phase := func(phase swarm.Phase) func(*harness) {
		return func(h *harness) { h.finishRollout("shop", phase) }
	}
	accept := func(h *harness, s store.AcceptStack) {
		h.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{s}}})
	}
	const withReasons = "commit_status: {forge: gitea, reasons: true}\n"
	for name, tt := range map[string]struct {
		config  string
		stacks  names
		prepare func(*harness)
		want    string
	}{
		"no change":     {withStatus, nil, func(*harness) {}, "gitswarm success: no stacks changed"},
		"two stacks":    {withStatus, names{"blog", "shop"}, func(h *harness) { h.finishRollout("blog", swarm.PhaseHealthy); phase(swarm.PhaseHealthy)(h) }, "gitswarm success: all changed stacks are healthy"},
		"reason hidden": {withStatus, names{"shop"}, phase(swarm.PhaseFailed), "gitswarm failure: failed; run `gitswarm status` for details"},
		"reason shown":  {withReasons, names{"shop"}, phase(swarm.PhaseFailed), "gitswarm failure: shop: main@2222222 failed: container output"},
		"removal":       {withStatus, nil, func(h *harness) { accept(h, store.AcceptStack{Name: "old", Removed: true}) }, pending},
		"environment":   {withStatus, nil, func(h *harness) { h.editSource(func(s *swarm.Source) { s.Environment = "prod" }) }, "gitswarm/prod success: no stacks changed"},
		"suspended": {withStatus, names{"shop"}, func(h *harness) { h.editSource(func(s *swarm.Source) { s.Suspended = "freeze" }) },
			"gitswarm pending: suspended; run `gitswarm status` for details"},
		"other source": {withStatus, nil, func(h *harness) {
			accept(h, store.AcceptStack{Name: "manual", Head: swarm.Rendered{Revision: h.source().Status.Head}})
		}, "gitswarm success: no stacks changed"},
		"replica missing": {withStatus, nil, func(h *harness) {
			accept(h, store.AcceptStack{Name: "old", Head: swarm.Rendered{Revision: h.source().Status.Head, Content: "replicated"}})
			h.finishRollout("old", swarm.PhaseHealthy)
		}, pending},
		"replica healthy": {withStatus, nil, func(h *harness) {
			accept(h, store.AcceptStack{Name: "old", Head: swarm.Rendered{Revision: h.source().Status.Head, Content: "replicated"}})
			h.finishRollout("old", swarm.PhaseHealthy)
			record, _ := h.Store.View().Stack("old")
			h.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady}})
			task := swarm.Task{ID: "t1", Service: "old/web", Slot: 1, Node: "n1", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy}}
			h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "old", Version: record.Version, Create: []swarm.Task{task}}}})
		}, "gitswarm success: stack old is healthy"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				h.unrecorded = true
				h.push("", "old")
				head := h.push(tt.config, tt.stacks...)
				tt.prepare(h)
				h.report()
				h.wantStatuses(head, tt.want)
			})
		})
	}
}

func TestPendingCommitIsMarkedSuperseded(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		first := h.push(withStatus, "shop")
		h.report()
		second := h.push(withStatus, "shop")
		advance(settle)
		h.wantStatuses(first, pending, "gitswarm error: c-1: superseded by main@2222222 (c-2)")
		h.wantLog()

		h.forge.Forget(second.Commit())
		third := h.push(withStatus, "shop")
		advance(settle)
		h.wantStatuses(third, "gitswarm pending: c-3: rollout in progress")
		advance(time.Hour)
		h.wantLog("no longer accepts")
		equal(t, "recorded error", h.source().Unreported, "")
	})
}

func TestCommitAtTheStatusLimitBlocksNoOther(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Kind = "github"
		const config = "commit_status: {forge: github}"
		first := h.push(config, "shop")
		h.report()
		for range 1000 {
			h.forge.Say(strings.Repeat("2", 40), forgetest.Said{Context: "gitswarm", State: "pending"})
		}
		h.push(config, "shop")
		advance(settle)
		h.wantStatuses(first, pending, "gitswarm error: c-1: superseded by main@2222222 (c-2)")
		contains(t, "recorded error", h.source().Unreported, "maximum number of statuses")
		h.wantLog("will retry")
	})
}

func TestFailedReportIsRecordedAndRetriedWithoutDuplicate(t *testing.T) {
	for name, cause := range map[string]func(*harness){
		"write refused": func(h *harness) { h.forge.Refuse(&forgetest.Refusal{Code: http.StatusInternalServerError}) },
		"response lost": func(h *harness) { h.forge.Lose(1) },
		"read failed":   func(h *harness) { h.fail("HTTP GET", errInjected) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				head := h.push(withStatus, "shop")
				cause(h)
				h.report()
				if h.source().Unreported == "" {
					t.Error("the source does not record the failure")
				}
				h.forge.Refuse(nil)
				h.fail("HTTP GET", nil)
				h.take("HTTP")
				advance(forgeBackoff - time.Second)
				h.wantCalls("HTTP")
				advance(statusInterval + settle)
				h.wantStatuses(head, pending)
				equal(t, "recorded error", h.source().Unreported, "")
				h.wantLog("will retry")
			})
		})
	}
}

func TestRateLimitPausesReportsAndIsNotAnError(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		first := h.push(withStatus, "shop")
		h.report()
		h.forge.Limit(0, time.Now().Add(20*time.Second))
		h.finishRollout("shop", swarm.PhaseFailed)
		advance(settle)
		h.wantLog("will retry")
		h.take("HTTP")
		second := h.push(withStatus, "shop")
		advance(15 * time.Second)
		h.wantCalls("HTTP")
		equal(t, "recorded error", h.source().Unreported, "")
		advance(statusInterval + settle)
		h.wantStatuses(first, pending, "gitswarm failure: c-1: shop failed"+detailsHint)
		h.wantStatuses(second, "gitswarm pending: c-2: rollout in progress")

		h.forge.Limit(0, time.Now().Add(20*time.Second))
		h.finishRollout("shop", swarm.PhaseHealthy)
		advance(20*time.Second + statusInterval + settle) // less than forgeBackoff
		h.wantStatuses(second, "gitswarm pending: c-2: rollout in progress", "gitswarm success: c-2: stack shop is healthy")
	})
}

func TestUnusableForgeSettingsAreRecordedUntilDisabled(t *testing.T) {
	const withToken = "commit_status: {forge: gitea, token: api}\n"
	for want, tt := range map[string]struct {
		config string
		edit   func(*harness, *swarm.Source)
	}{
		"under commit_status":          {withStatus, func(_ *harness, s *swarm.Source) { s.Credential = "" }},
		"read the source's credential": {withStatus, func(_ *harness, s *swarm.Source) { s.Credential = "missing" }},
		"cbor":                         {withStatus, func(h *harness, s *swarm.Source) { s.Credential = h.put("not a credential") }},
		"local path":                   {withStatus, func(_ *harness, s *swarm.Source) { s.URL = "/srv/stacks" }},
		"forge.invalid":                {"commit_status: {}\n", func(*harness, *swarm.Source) {}},
		"read secret api":              {withToken, func(*harness, *swarm.Source) {}},
		"missing":                      {withToken, func(h *harness, _ *swarm.Source) { h.secrets["api"] = "missing" }},
	} {
		t.Run(want, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				h.editSource(func(s *swarm.Source) { tt.edit(h, s) })
				h.push(tt.config)
				h.report()
				contains(t, "recorded error", h.source().Unreported, want)
				h.push("")
				advance(settle)
				equal(t, "recorded error without commit_status", h.source().Unreported, "")
				h.wantCalls("HTTP")
			})
		})
	}
}

func TestTokenSecretTakesPrecedenceOverGitPassword(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.secrets["api"] = h.put(forgetest.Token + "\n")
		h.editSource(func(s *swarm.Source) { s.Credential = "missing" })
		head := h.push("commit_status: {forge: gitea, token: api}\n", "shop")
		h.report()
		h.wantStatuses(head, pending)
	})
}

func TestUnreadableCommitIsLoggedOnceAndNotReported(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push("commit_status: {forge: gitea, unknown: 1}\n", "shop")
		h.report()
		h.finishRollout("shop", swarm.PhaseHealthy)
		advance(settle)
		h.wantLog("cannot read commit_status")
		h.fail("Commit", errInjected)
		h.push(withStatus)
		advance(settle)
		h.wantLog(errInjected.Error())
		h.wantCalls("HTTP")
	})
}

func TestNewLeaderReportsACommitOnceItHasFetchedIt(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		head := h.push(withStatus, "shop")
		h.finishRollout("shop", swarm.PhaseHealthy)
		commit := h.commits[head]
		delete(h.commits, head)
		h.report()
		advance(time.Minute)
		h.wantStatuses(head)
		h.wantLog("cannot read commit_status")

		h.locked(func() { h.commits[head] = commit })
		advance(statusInterval + settle)
		h.wantStatuses(head, healthy)
	})
}

func TestLosingLeadershipIsNotAFailure(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withStatus+withPreviews, "shop")
		h.open(7, "a1")
		index := h.Store.View().Index() + 1 // the pull request is recorded before its preview starts
		h.hook("Preview", hang)
		h.review()()
		h.hook("HTTP", hang)
		h.review()()
		h.report()()
		equal(t, "log index", h.Store.View().Index(), index)
		h.wantCalls("Plan")
		h.wantLog()
	})
}

func TestStoreFailuresAreLogged(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withStatus+"pull_requests: {comment: true}\n", "shop")
		h.open(7, "a1")
		h.open(8, "b1")
		must(t, h.closeStore())
		h.review()()
		h.wantLog("failed to reconcile pull requests")
		equal(t, "plans before the round was abandoned", len(h.take("Plan")), 1)
		h.fail("Plan", errInjected) // only the error is left to be recorded
		h.review()()
		h.wantLog("failed to reconcile pull requests")
		h.fail("HTTP", errInjected)
		h.review()()
		h.wantLog(errInjected.Error())
		h.report()
		h.wantLog("failed to record forge error", "will retry", "failed to record the progress")
	})
}

func TestClientDefaultsToDefaultTransport(t *testing.T) {
	if New(Config{}).Client != http.DefaultTransport || NewReviewer(Config{}, nil).Client != http.DefaultTransport {
		t.Error("a nil Client was not replaced with http.DefaultTransport")
	}
}
