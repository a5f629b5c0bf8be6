package router

import "github.com/gitswarm/gitswarm/swarm"

// rewrite applies the redirect's pattern like rewriteURL. Patterns are written for production's host
// names, so a preview translates the URL there and back.
func (s redirect) rewrite(from, normalized string) string {
	var hosts swarm.PreviewHosts
	if s.Hosts != nil {
		hosts = *s.Hosts
	}
	from, _ = hosts.ToProduction(from)
	normalized, _ = hosts.ToProduction(normalized)
	to, _ := rewriteURL(s.pattern, s.To, from, normalized)
	if _, inPreview := hosts.ToProduction(to); !inPreview {
		to, _ = hosts.ToPreview(to)
	}
	return to
}
