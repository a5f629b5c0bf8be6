package swarm_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRuleStringUsesTraefikSyntax(t *testing.T) {
	host := swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"a.example.org", "b.example.org"}}
	path := swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{"/api"}}
	header := swarm.RouteRule{Match: swarm.MatchHeader, Name: "X-Key", Values: []string{"a`b"}}
	for want, rule := range map[string]swarm.RouteRule{
		"": {},
		"Host(`a.example.org`) || Host(`b.example.org`)": host,
		"PathPrefix(`/api`)":                             path,
		"Header(`X-Key`, \"a`b\")":                       header,
		"(Host(`a.example.org`) || Host(`b.example.org`)) && PathPrefix(`/api`)": {Match: swarm.MatchAll, Rules: []swarm.RouteRule{host, path}},
		"Query(`debug`)":      {Match: swarm.MatchQuery, Name: "debug", Values: []string{""}},
		"!PathPrefix(`/api`)": {Match: swarm.MatchNot, Rules: []swarm.RouteRule{path}},
		"!(Host(`a.example.org`) || Host(`b.example.org`))": {Match: swarm.MatchNot, Rules: []swarm.RouteRule{host}},
		"PathPrefix(`/api`) && !(PathPrefix(`/api`) && PathPrefix(`/api`)) || PathPrefix(`/api`)": {Match: swarm.MatchAny, Rules: []swarm.RouteRule{
			{Match: swarm.MatchAll, Rules: []swarm.RouteRule{path, {Match: swarm.MatchNot, Rules: []swarm.RouteRule{{Match: swarm.MatchAll, Rules: []swarm.RouteRule{path, path}}}}}}, path}},
	} {
		if got := rule.String(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestAnyHostDetectsUnlistedHosts(t *testing.T) {
	host := swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"a.example.org"}}
	path := swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{"/api"}}
	for _, tt := range []struct {
		rule swarm.RouteRule
		any  bool
	}{
		{swarm.RouteRule{}, false},
		{host, false},
		{path, true},
		{swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{path, host}}, false},
		{swarm.RouteRule{Match: swarm.MatchAny, Rules: []swarm.RouteRule{host, path}}, true},
		{swarm.RouteRule{Match: swarm.MatchNot, Rules: []swarm.RouteRule{host}}, true},
		{swarm.RouteRule{Match: swarm.MatchHostRE, Values: []string{"a"}}, true},
	} {
		if tt.rule.AnyHost() != tt.any {
			t.Errorf("%s: AnyHost = %t", tt.rule, !tt.any)
		}
	}
}
