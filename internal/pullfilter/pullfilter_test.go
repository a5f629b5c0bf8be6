package pullfilter

import (
	"strings"
	"testing"
)

func TestPullRequestMustMeetEveryCondition(t *testing.T) {
	pull := PullRequest{Draft: true, Author: "Ana", HasLabel: func(name string) bool { return name == "env::preview" }}
	for conditions, want := range map[string]string{
		"-bot,draft,label:env::preview,author:ana,-label:x": "",
		"-bot,-draft":         "it is a draft",
		"bot":                 "no bot opened it",
		"-author:ana":         "its author is `ana`",
		"label:a`@all":        "it lacks the label `a'@all`",
		"-label:env::preview": "it has the label `env::preview`",
	} {
		filter := new(Filter)
		for text := range strings.SplitSeq(conditions, ",") {
			condition, err := Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			filter.Conditions = append(filter.Conditions, condition)
		}
		if got := filter.Excludes(pull); got != want {
			t.Errorf("%s: got %q, want %q", conditions, got, want)
		}
	}
}

func TestInvalidConditionsAreRefused(t *testing.T) {
	for _, text := range []string{"", "-", "drafts", "draft:true", "--bot", "label", "label: ", "label:a\nb", "author:" + strings.Repeat("a", 256)} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
