package operations

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const maxRehearsalBackoff = 5 * time.Minute

// rehearsal is what the containers of a preview's rehearsals have done for one commit.
type rehearsal struct {
	commit   string
	optional bool                 // at some time, production has offered it no data
	steps    map[string]container // the last migration of each identity
	rejected map[string]bool      // by identity: since then, the old release has failed on the migrated data
}

// noteStarts records what the containers of previews have found at their start.
func (w *world) noteStarts() {
	for name, p := range w.previews.expected {
		if win := w.windowOf(name); win.rehearsal.commit != p.commit || win.rehearsal.steps == nil {
			win.rehearsal = rehearsal{commit: p.commit, steps: map[string]container{}, rejected: map[string]bool{}}
		}
	}
	for _, c := range w.cluster.previewStarts() {
		w.previews.started = append(w.previews.started, c)
		r, identity := w.windowOf(c.preview()).rehearsal, c.env["IDENTITY"]
		switch {
		case !c.isRehearsal() || r.steps == nil:
		case c.oneOff && c.migration() != "":
			r.steps[identity], r.rejected[identity] = c, false
		case c.rejected:
			r.rejected[identity] = true
		}
	}
}

// commentSays reports whether a pull request's comment has one of some phrases.
func (w *world) commentSays(p *pullRequest, phrases ...string) bool {
	comments := w.forge.commentsOn(p.number)
	return len(comments) > 0 && slices.ContainsFunc(phrases, func(phrase string) bool {
		return strings.Contains(comments[len(comments)-1].previewPart(), phrase)
	})
}

// failsRehearsal reports whether the comment gives a reason for a failed status. judgeRehearsal verifies it.
func (w *world) failsRehearsal(p *pullRequest) bool {
	return w.failsMigration(p) || w.commentSays(p, "A rollback would not work")
}

func (w *world) failsMigration(p *pullRequest) bool {
	return w.commentSays(p, "The migration failed", "The new release did not become healthy", "could not be rehearsed",
		"no longer gets its data")
}

// skipWhileDataIsMissing exempts a pull request whose comment says that its rehearsal waits for data, if production
// has none to give for a volume. The old release may need one that the commit does not.
func (w *world) skipWhileDataIsMissing(p *pullRequest) exemption {
	if !w.commentSays(p, "is waiting** for its data") {
		return ""
	}
	offers := slices.Collect(maps.Values(w.previews.moments[len(w.previews.moments)-1].offers))
	missing := slices.ContainsFunc(offers, func(o offer) bool { return o.mayFail })
	if w.previews.missedData && !missing {
		w.previews.retry = time.Now().Add(maxRehearsalBackoff)
	}
	w.previews.missedData = missing
	return skipIf(missing, "the rehearsal waits for a backup, a grant or a mask")
}

// judgeRehearsal compares the comment and the status of a pull request with what its migrations and the old release did.
func (w *world) judgeRehearsal(all *verdicts, p *pullRequest, got listedPreview, running []container, stuck exemption) {
	want := w.expectedPreview(p.name()).with(got.ownStacks())
	if !w.usesSeeds() || !p.open || got.commit() != p.head || want.commit != p.head {
		return
	}
	seeded := slices.ContainsFunc(running, func(c container) bool { return c.preview() == p.name() && len(seedRows(c.rows())) > 0 })
	win := w.windowOf(p.name())
	win.rehearsal.optional = win.rehearsal.optional || !slices.ContainsFunc(slices.Collect(maps.Values(w.servicesOf(want))), func(s service) bool {
		return s["image"] == "db" && !w.offerTo(p.name(), s["id"], w.previews.moments[win.since:]).optional
	})
	win.rehearsal.optional = win.rehearsal.optional || slices.ContainsFunc(running, func(c container) bool { // its grant was revoked
		return c.preview() == p.name() && len(seedRows(c.rows())) > 0 && w.offerTo(p.name(), c.env["IDENTITY"], w.previews.moments[win.since:]).optional
	})
	silent := seeded && got.isUp() && !w.commentSays(p, "**Data:**")
	problem := cmp.Or(unless(!silent, "does not name the preview's data"), w.misreport(p, want))
	if problem != "" {
		problem = fmt.Sprintf("the comment on pull request %d %s", p.number, problem)
	}
	all.add("rehearsal result", problem, skipIf(p.unsure || want.unsure, noSource), w.skipUnlessFollowing(), w.skipWhileDataIsMissing(p), stuck)
}

func (w *world) misreport(p *pullRequest, want preview) string {
	says := func(phrases ...string) bool { return w.commentSays(p, phrases...) }
	var failed, rejected, skipped, unchecked bool
	r, services := w.windowOf(p.name()).rehearsal, w.servicesOf(want)
	for name, s := range services {
		step := r.steps[s["id"]]
		ran := s.hasRiskyMigration() && step.migration() == s["migration"]
		breaks := ran && s["migration"] == "breaking"
		failed, rejected = failed || ran && step.failsToMigrate(), rejected || breaks && r.rejected[s["id"]]
		skipped = skipped || s.hasRiskyMigration() && !ran
		unchecked = unchecked || breaks && w.runsUnchanged(name, s)
	}
	passed := says("The migration succeeded", "The rollout succeeded", "No migration ran")
	notLoaded := says("The preview has no data", "The preview's reset failed")
	status, interrupted := w.forge.previewStatus(p.head), want.manual || notLoaded
	return cmp.Or(
		unless(!says("is being rehearsed", "rehearsal of the migration is waiting", "is being loaded") || notLoaded, "has no result"),
		unless(!says("could not be rehearsed"), "says that the commit was refused, which its preview was not"),
		unless(!says("The new release did not become healthy") || w.outlookOf(want) != mustRun, "blames a release that works"),
		unless(!says("The migration failed") || failed, "reports a failure, but no migration has failed"),
		unless(!failed || w.failsMigration(p) || interrupted && !passed, "does not report the migration that failed"),
		unless(!passed || !skipped, "reports a success, but a migration has not run"),
		unless(!says("**Data:**") || r.optional || passed || w.failsMigration(p) || says("rehears") || notLoaded, "has no rehearsal, although the preview has data"),
		unless(!says("was not rehearsed") || r.optional, "says that there was no data to rehearse on"),
		unless(!says("was not rehearsed") || !says("needs a grant", "has no mask") || !status.saysDeployed(),
			"names a missing grant as the reason for no rehearsal, but the commit has %v", status),
		unless(!says("A rollback would not work") || rejected, "warns of a rollback, but the old release has not failed"),
		unless(!rejected || !passed || says("A rollback would not work"), "does not say that the old release has failed"),
		unless(!unchecked || !says("A rollback would work"), "vouches for a rollback that the migration breaks"),
		unless(!strings.Contains(status.Description, "a rollback would not work") || says("A rollback would not work"),
			"does not agree with %v about a rollback", status))
}

// runsUnchanged reports whether every commit of main has a database under the same name and on the same volume.
func (w *world) runsUnchanged(name string, s service) bool {
	return !slices.ContainsFunc(sortedKeys(w.commits), func(id string) bool {
		old := w.commits[id].services()[name]
		return old["id"] != s["id"] || old["volume"] != s["volume"] || s.has("location")
	})
}
