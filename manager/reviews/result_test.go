package reviews

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCommentAndStatusAgreeInEveryPhase(t *testing.T) {
	for _, tc := range []struct {
		phase           previewenv.Phase
		cause           changelog.Cause
		serving         string
		status, comment string
	}{
		{previewenv.Building, changelog.Building, "", Pending, "being built.**\n\nIt does not serve `new`."},
		{previewenv.Building, changelog.Building, "old", Pending, "It serves `old`, not the latest commit `new`."},
		{previewenv.Starting, "", "new", Pending, "is starting"},
		{previewenv.Healthy, "", "new", Success, "is running.**\n\nIt serves `new`."},
		{previewenv.Idle, "", "new", Success, "is idle"},
		{previewenv.Healthy, "", "old", Failure, "It serves `old`, not"},
		{previewenv.Failed, changelog.BuildFailed, "old", Failure, "`gitswarm logs --build pr-7-shop`"},
		{previewenv.Failed, changelog.Quarantined, "old", Failure, "`gitswarm preview inspect pr-7 --source infra`"},
		{previewenv.Failed, changelog.Down, "new", Failure, "It was deployed from `new`."},
		{previewenv.Stopped, changelog.Suspended, "new", Failure, "is stopped"},
	} {
		preview := Running{Name: "pr-7", Commit: "new", URLs: []string{"https://x"}, Login: true}
		preview.State = previewenv.State{Phase: tc.phase, Cause: tc.cause, Stack: "pr-7-shop", Why: "container output"}
		if tc.serving != "" {
			preview.State.Serving = swarm.NewRevision("feature", tc.serving)
		}
		pull := PullRequest{Number: 7, Commit: "new"}
		s := State{Comment: true, Preview: true, Source: "infra", Open: []PullRequest{pull}, Running: []Running{preview}}
		status, comment := s.status(pull, swarm.Review{}), s.previewText(pull, swarm.Review{}, &preview)
		if status.State != tc.status || status.URL != "https://x" || !strings.Contains(comment, tc.comment) {
			t.Errorf("%+v: got %+v and %q", tc, status, comment)
		}
		if text := status.Text + comment; strings.Contains(text, "container output") || strings.Contains(text, "preview apply") {
			t.Errorf("%+v: %q quotes a container or offers to redeploy", tc, text)
		}
	}
}

func TestEveryURLLogsTheReviewerIn(t *testing.T) {
	preview := Running{URLs: []string{"https://api", "http://shop", "https://shop"}, Link: "https://api/login?token=t"}
	want := "- [https://api](https://api/login?token=t)\n- http://shop\n- [https://shop](https://shop/login?token=t)"
	if got := preview.urlList(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAmendingKeepsThePlanButNoLink(t *testing.T) {
	for comment, plan := range map[string]string{
		"marker\nplan" + separator + "link":                        "marker\nplan",
		"marker\nplan" + separator + "forged" + separator + "link": "marker\nplan" + separator + "forged",
		"marker\r\nplan\r\n<!-- state -->":                         "marker\nplan",
		"marker\nplan of an earlier release\nlink":                 "marker",
	} {
		if got := Amended(comment, "closed"); got != plan+separator+"closed" {
			t.Errorf("%q became %q", comment, got)
		}
	}
}
