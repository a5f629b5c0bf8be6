package operations

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// previewContext begins the context of a preview's commit status.
const previewContext = "gitswarm-preview"

var servedCommit = regexp.MustCompile("It serves `([0-9a-f]{7})`")

// success is a status that says that a commit's preview is deployed, with the containers at the moment of its post.
type success struct {
	commit, preview string
	running         []container
}

// previewStatus returns the status that a commit has for its preview, or the zero value.
func (f *forge) previewStatus(commit string) (status commitStatus) {
	for _, s := range f.statusesOf(commit) {
		if strings.HasPrefix(s.Context, previewContext) {
			status = s
		}
	}
	return status
}

// saysDeployed reports whether the status claims that the URL serves its commit now.
func (s commitStatus) saysDeployed() bool {
	summary, _, _ := strings.Cut(s.Description, ", but ") // see judgeRehearsal
	return s.State == "success" && strings.HasSuffix(summary, ": deployed")
}

// previewPart returns what a comment says after the plan.
func (c comment) previewPart() string {
	_, text, _ := strings.Cut(c.Body, "<!-- state -->")
	return text
}

// describePulls summarizes the status and the comment of each open pull request.
func (w *world) describePulls() (text string) {
	for _, number := range sortedKeys(w.previews.pulls) {
		if p := w.previews.pulls[number]; p.open {
			text += fmt.Sprintf("    pull request %d at %.7s: %v\n", number, p.head, w.forge.previewStatus(p.head))
			for _, c := range w.forge.commentsOn(number) {
				text += indent(strings.Join(strings.Fields(c.previewPart()), " ")) + "\n"
			}
		}
	}
	return text
}

// judgeComment compares the comment of a pull request with `preview ls`.
func (w *world) judgeComment(all *verdicts, p *pullRequest, got listedPreview) {
	unsure, comments := skipIf(p.unsure, noSource), w.forge.commentsOn(p.number)
	comments = slices.DeleteFunc(comments, func(c comment) bool { return c.created.Before(w.previews.sourceAdded) })
	if len(comments) != 1 {
		unseen := cmp.Or(unsure, skipIf(!p.open, "the pull request was closed at once"), w.skipUnlessFollowing())
		all.add("preview comment", fmt.Sprintf("pull request %d has %d comments", p.number, len(comments)),
			skipIf(len(comments) == 0, unseen))
		return
	}
	text := comments[0].previewPart()
	problem, offers := "", servedCommit.MatchString(text) || strings.Contains(text, "http://"+p.name())
	switch {
	case !p.open:
		says := map[bool]string{true: "was merged", false: "was closed"}[p.merged]
		problem = unless(strings.Contains(text, says) && !offers, "does not say that the pull request %s", says)
	case got.Name == "":
		problem = unless(text != "" && !offers, "offers a preview, but there is none")
	default:
		problem = disagreement(text, got, p.head)
	}
	if problem != "" {
		problem = fmt.Sprintf("the comment on pull request %d %s:\n%s", p.number, problem, text)
	}
	all.add("preview comment", problem, unsure, w.skipUnlessFollowing())
}

// skipUnlessFollowing exempts what the cluster writes to the forge. That is configured on main.
func (w *world) skipUnlessFollowing() exemption {
	return skipIf(len(w.status.Sources) != 1 || w.status.Sources[0].Problem != "", noSource)
}

// disagreement describes how a comment differs from the preview of an open pull request.
func disagreement(text string, got listedPreview, head string) string {
	named, serving := append(servedCommit.FindStringSubmatch(text), "", "")[1], swarm.Revision(got.Serving).Commit()
	current := got.isUp() && serving == head
	phrases := map[string]string{"healthy": "preview is running", "idle": "preview is idle"}
	saysUp := strings.Contains(text, phrases["healthy"]) || strings.Contains(text, phrases["idle"])
	switch {
	case !strings.HasPrefix(serving, named), named == "" && got.isUp():
		return fmt.Sprintf("names the commit %q, but the preview serves %.7q", named, serving)
	case saysUp != current, current && !strings.Contains(text, phrases[got.State]):
		return fmt.Sprintf("does not agree that the preview is %s at %.7s, and that the head is %.7s", got.State, got.commit(), head)
	case current && slices.ContainsFunc(got.URLs, func(url string) bool { return !strings.Contains(text, url) }):
		return fmt.Sprintf("lacks one of the URLs %v", got.URLs)
	}
	return ""
}

// judgeStatus compares the status of a pull request's commits with `preview ls`.
func (w *world) judgeStatus(all *verdicts, p *pullRequest, got listedPreview, running []container, stuck exemption) {
	unsure := cmp.Or(skipIf(p.unsure, noSource), w.skipUnlessFollowing(), w.skipWhileDataIsMissing(p))
	for _, commit := range p.heads {
		status := w.forge.previewStatus(commit)
		pending := unless(status.State != "pending", "%.7s of pull request %d still has %v", commit, p.number, status)
		all.add("preview status", pending, unsure, stuck)
	}
	if !p.open {
		return
	}
	status := w.forge.previewStatus(p.head)
	// The status may stay while other images for the same commit start, and while a restart leaves its containers running.
	up := got.isUp() || got.State == "starting" && status.saysDeployed() &&
		(w.expectedPreview(p.name()).manual || w.missingFrom(p.name(), w.servedBy(got), running) == "")
	serves := up && swarm.Revision(got.Serving).Commit() == p.head
	agrees := status.State != "" && status.saysDeployed() == serves && (!serves || len(got.URLs) == 0 || status.TargetURL != "")
	if broken := p.refused || got.State == "failed" && got.commit() == p.head; broken && !serves || w.failsRehearsal(p) {
		agrees = status.State == "failure" || status.State == "error"
	}
	all.add("preview status", unless(agrees, "the head %.7s of pull request %d has %v, and its preview is %q at %.7s",
		p.head, p.number, status, got.State, got.commit()), unsure)
}

// checkSuccesses verifies that no status was posted before its commit ran.
func (w *world) checkSuccesses() {
	byCommand := strings.HasPrefix(w.label, "preview ")
	for _, s := range w.forge.takeSuccesses() {
		want := *w.expectedPreview(s.preview)
		want.anyImage = want.manual
		replaced := skipIf(want.commit != s.commit || byCommand, "the preview has had another request since")
		asleep := skipIf(!want.pushed || want.asleep, "the preview may be idle")
		missing := w.missingFrom(s.preview, want, s.running)
		if w.applies("preview status", replaced, asleep) && missing != "" {
			w.fail("preview status", "%.7s got the status success, but %s", s.commit, missing)
		}
	}
}
