package status

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/pulllimit"
)

func TestRegistryRateLimitSuggestsLogin(t *testing.T) {
	for _, code := range []Code{codeCommitWaiting, codeBuildBlocked, codeTaskRejected} {
		for host, want := range map[string]string{"docker.io": "gitswarm registry login docker.io -u USER", "not;a-host": "unchanged"} {
			p := Problem{Code: code, Text: "is waiting: " + pulllimit.Advice(host), Command: "unchanged"}
			if p.complete(); p.Command != want {
				t.Errorf("%s: command = %q, want %q", code, p.Command, want)
			}
		}
	}
}
