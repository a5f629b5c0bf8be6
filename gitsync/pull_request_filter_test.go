package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestMistakesInTheFilterAreReportedWithTheirLine(t *testing.T) {
	const start = "previews: {host: \"{name}.{host}\"}\npull_requests:\n  comment: true\n"
	for text, want := range map[string]string{
		"  filter: [-draft, label:preview, \"-author:renovate[bot]\"]\n  preview: true": "",
		"  filter: [-drafts]\n  preview: true":                                          `invalid filter "-drafts": use draft, bot`,
		"  filter: [label: preview]\n  preview: true":                                   "without a space after the colon",
		"  filter: -draft\n  preview: true":                                             "must be a list",
		"  filter:\n    -\u00a0-draft\n  preview: true":                                 "must be a list, but has a no-break space",
		"  filter: [-draft]":                                                            "`preview: true`",
	} {
		all, findings := parseListing(ListingFile, []byte(start+text), swarm.DiscoverAll)
		if want == "" && (len(findings) > 0 || len(all.pullRequests.Filter.Conditions) != 3) {
			t.Errorf("%s: got %+v, %+v", text, all.pullRequests, findings)
		}
		if want != "" && (len(findings) != 1 || findings[0].Line != 4 || !strings.Contains(findings[0].Text, want)) {
			t.Errorf("%s: got %+v, want %q in line 4", text, findings, want)
		}
	}
}
