package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

func TestAListingMayComeFromAnyEditor(t *testing.T) {
	const listing = "environments: {production: {stacks: [{path: shop}]}}\n"
	for _, text := range []string{listing, "\ufeff" + listing, "\xff\xfe" + strings.Join(strings.Split(listing, ""), "\x00") + "\x00"} {
		if documents, err := parseDocuments([]byte(text)); err != nil || len(documents) != 1 || len(documents[0].Content) != 2 {
			t.Errorf("%.30q: %d documents, %v", text, len(documents), err)
		}
	}
	for text, want := range map[string]textfile.Problem{
		"# ok\n# M\xfcller\n" + listing:  {Line: 2, Column: 4, Text: "not UTF-8"},
		"environments:\n\tproduction:\n": {Line: 2, Column: 1, Text: "a tab where"},
		"environments:\n  production:\n    stacks:\n      - path:\u00a0x\n        name: y\n": {Line: 4, Column: 14, Text: "a no-break space"},
		listing + "  - [\n": {Line: 2, Text: "is not valid YAML"},
	} {
		_, err := parseDocuments([]byte(text))
		if err == nil || err.Line != want.Line || err.Column != want.Column || !strings.Contains(err.Text, want.Text) {
			t.Errorf("%q: %v, want %v", text, err, &want)
		}
	}
}
