package gitsync

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestListingAcceptsComposeBooleans(t *testing.T) {
	for text, want := range map[string]bool{"True": true, "TRUE": true, `"true"`: true, "yes": true, "On": true, "1": true, "False": false, "NO": false, "off": false} {
		all, findings := parseListing(ListingFile, []byte("networks: [{name: edge, encrypt: "+text+"}]"), swarm.DiscoverAll)
		if len(findings) > 0 || all.networks[0].Encrypted != want {
			t.Errorf("%s was not parsed as %v; findings: %v", text, want, findings)
		}
	}
	for _, text := range []string{"2", "maybe", `""`} {
		if _, findings := parseListing(ListingFile, []byte("networks: [{name: edge, encrypt: "+text+"}]"), swarm.DiscoverAll); len(findings) == 0 {
			t.Errorf("%s was accepted, want an error", text)
		}
	}
}
