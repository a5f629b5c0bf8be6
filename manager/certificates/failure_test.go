package certificates

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/gitswarm/gitswarm/swarm"
)

// Backoff applies unless the CA sends a Retry-After time.
func TestRateLimitedOrdersBackOff(t *testing.T) {
	limit := acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "too many new orders"}
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var problem *swarm.CertificateProblem
	for range len(retryBackoff) {
		problem, _ = problemAfterFailure(problem, limit, "a.example.org", time.Time{}, now)
	}
	if wait := problem.Retry.Sub(now); wait != 6*time.Hour {
		t.Errorf("backoff after %d orders = %s, want 6h", len(retryBackoff), wait)
	}
	if problem, all := problemAfterFailure(problem, limit, "a.example.org", now.Add(time.Minute), now); !all || !problem.Retry.Equal(now.Add(time.Minute)) {
		t.Errorf("retry time = %s, want an account-wide retry in one minute", problem.Retry)
	}
}

// Let's Encrypt reports one rejected name in the detail, and several as subproblems.
func TestRejectedNames(t *testing.T) {
	subproblem := func(name string) acme.Subproblem {
		return acme.Subproblem{Identifier: acme.Identifier{Type: "dns", Value: name}, Problem: acme.Problem{Detail: name}}
	}
	rejected := acme.Problem{Type: acme.ProblemTypeRejectedIdentifier, Detail: `Cannot issue for "b.example.org": it is forbidden by policy`}
	many := rejected
	many.Subproblems = []acme.Subproblem{subproblem("b.example.org"), subproblem("c.example.org")}
	for _, c := range []struct {
		err  error
		want []string
	}{
		{rejected, []string{"b.example.org"}},
		{fmt.Errorf("attempt 1: %w", many), []string{"b.example.org", "c.example.org"}},
		{acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: `too many for "b.example.org"`}, nil},
		{nil, nil},
	} {
		names := rejectedNames(c.err, []string{"a.example.org", "b.example.org", "c.example.org"})
		if got := slices.Sorted(maps.Keys(names)); !slices.Equal(got, c.want) {
			t.Errorf("rejectedNames(%v) = %q, want %q", c.err, got, c.want)
		}
	}
}

func TestPausedNamesFailAloneAndKeepTheLink(t *testing.T) {
	link := "https://ca.example/unpause?jwt=" + strings.Repeat("x", 2*maxDetailLen)
	paused := acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "Your account is temporarily prevented from requesting " +
		"certificates for a.example.org, b.example.org and possibly others. Please visit: " + link}
	rejected := rejectedNames(paused, []string{"example.org", "a.example.org", "b.example.org"})
	if got := describeRejection(rejected["b.example.org"], false); len(rejected) != 2 || !strings.Contains(got, link) {
		t.Errorf("%d names were rejected with %q, want 2 with the link", len(rejected), got)
	}
	if rejectsName(rejected) {
		t.Error("a pause on staging would stop the production order")
	}
}

func TestAdviceMatchesTheChallenge(t *testing.T) {
	for _, byDNS := range []bool{false, true} {
		if got := describeRejection(acme.Problem{Type: acme.ProblemTypeUnauthorized}, byDNS); strings.Contains(got, "TXT") != byDNS {
			t.Errorf("DNS challenge %t: %s", byDNS, got)
		}
	}
}

func TestValidAuthorizationNeedsNoChallenge(t *testing.T) {
	for status, usable := range map[string]bool{acme.StatusValid: true, acme.StatusPending: false} {
		_, err := new(ordering).selectChallenge(acme.Authorization{Status: status, Challenges: []acme.Challenge{{Type: acme.ChallengeTypeDNS01}}})
		if (err == nil) != usable {
			t.Errorf("%s authorization without an HTTP challenge: err = %v", status, err)
		}
	}
}
