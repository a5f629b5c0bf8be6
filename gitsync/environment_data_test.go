package gitsync

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDataComesFromAnotherEnvironmentOfTheFile(t *testing.T) {
	staging := func(data string) string {
		return "environments:\n  staging:\n    data: " + data + "\n    stacks: [{path: a}]\n  production: {stacks: [{path: a}]}\n"
	}
	const previews = "previews: {host: \"{name}\", data: "
	daily := staging("{from: production, schedule: '@daily', time_zone: Europe/Berlin}")
	for text, want := range map[string]string{
		daily:                         "refresh {production @daily Europe/Berlin}",
		daily + previews + "staging}": "previews staging",
		previews + "production}":      "previews production",

		previews + "true}":                             `line 1: data: there is no environment "true": use production`,
		daily + previews + "prod}":                     `line 6: data: there is no environment "prod": use production or staging`,
		staging("{from: prod, schedule: '@daily'}"):    `line 3: from: there is no environment "prod"`,
		staging("{from: staging, schedule: '@daily'}"): "line 3: environment staging cannot get its data from itself",
		staging("{from: production}"):                  "line 3: data requires from and schedule",
		staging("production"):                          "line 3: data must be a mapping",
		staging("{from: production, schedule: soon}"):  `line 3: schedule "soon"`,

		strings.Replace(daily, "Europe/Berlin", "Mars", 1): "Mars",
		strings.Replace(daily, "staging", "previews", 1):   "would share the grants of pull requests",
	} {
		var got string
		switch all, findings := parseListing(ListingFile, []byte(text), swarm.DiscoverAll); {
		case len(findings) > 0:
			got = fmt.Sprintf("line %d: %s", findings[0].Line, findings[0].Text)
		case all.previews != nil:
			got = "previews " + all.previews.Data
		default:
			got = fmt.Sprint("refresh ", all.environments["staging"].refresh)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s\ngot %q, want %q", text, got, want)
		}
	}
}
