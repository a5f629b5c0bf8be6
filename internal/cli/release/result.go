package release

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/gitswarm/gitswarm/internal/imageedit"
)

// result is the command's output.
type result struct {
	Branch      string             `json:"branch"`
	Commit      string             `json:"commit"` // the branch's newest
	Pushed      bool               `json:"pushed"`
	PullRequest int                `json:"pull_request,omitempty"`
	URL         string             `json:"url,omitempty"` // of the pull request
	Changes     []imageedit.Change `json:"changes"`
	Others      []imageedit.Change `json:"others,omitempty"`
}

func (e edit) result(branch string) result {
	return result{Branch: branch, Commit: e.parent.Revision.Commit(), Changes: append([]imageedit.Change{}, e.Changes...), Others: e.Others}
}

func (r result) write(w io.Writer) {
	fmt.Fprint(w, describe("", r.Changes), describe("also ", r.Others))
	switch {
	case r.Pushed:
		fmt.Fprintf(w, "pushed %.8s to %s\n", r.Commit, r.Branch)
	case len(r.Changes) == 0:
		fmt.Fprintf(w, "nothing to commit: %s already has the requested images at %.8s\n", r.Branch, r.Commit)
	default:
		fmt.Fprintln(w, "dry run: nothing was pushed")
	}
	if r.PullRequest != 0 {
		fmt.Fprintf(w, "pull request %d: %s\n", r.PullRequest, r.URL)
	}
}

// message returns the default commit message of an edit that changes something.
func (e edit) message() string {
	subject := fmt.Sprintf("Release %s as %s", serviceName(e.Changes[0]), e.Changes[0].New)
	if more := len(e.Changes) - 1; more > 0 {
		subject += fmt.Sprintf(" and %d more", more)
	}
	return cmp.Or(e.subject, subject) + "\n\n" + describe("- ", e.Changes) + describe("- also ", e.Others)
}

// describe returns one line for each change.
func describe(prefix string, changes []imageedit.Change) string {
	var b strings.Builder
	for _, c := range changes {
		text := c.Old + " → " + c.New
		if c.Old == c.New {
			text = "a setting that uses the same value"
		}
		if c.File != "" {
			text += fmt.Sprintf(" (%s:%d)", c.File, c.Line)
		}
		fmt.Fprintf(&b, "%s%s: %s\n", prefix, serviceName(c), text)
	}
	return b.String()
}

func serviceName(c imageedit.Change) string {
	name := string(c.Stack) + "/" + c.Service
	if c.Environment != "" {
		name += " in " + c.Environment
	}
	return name
}
