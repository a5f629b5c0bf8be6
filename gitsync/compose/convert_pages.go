package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/swarm"
)

// pageKind starts the content keys of error and maintenance pages.
const pageKind = "page"

// The proxy on every node keeps all pages in memory.
const (
	maxPageBytes = 256 << 10
	maxPages     = 16 // per stack
)

// pageLoader adds the error and maintenance pages of routes to a stack's contents.
type pageLoader struct {
	*conversion
	count int
	err   error // the first failure to read the tree
}

// load checks the page that the Compose key at rule names, and returns its content key.
func (p *pageLoader) load(rule, name string) swarm.Digest {
	key := pageKind + ":" + inside(p.project.Dir, name)
	if p.result.Paths[key] == "" {
		if p.count++; p.count > maxPages {
			p.refuse(p.classes.at(rule), rule, "", "the stack has more than %d error and maintenance pages; share pages between routes", maxPages)
			return swarm.Digest(key)
		}
	}
	p.err = cmp.Or(p.err, p.contentFile(rule, key, name, maxPageBytes))
	return swarm.Digest(key)
}

// refuseEncryptedPage returns an error if a content is a page that was decrypted when it was read.
func refuseEncryptedPage(from *files.Confined, key, name string) error {
	if strings.HasPrefix(key, pageKind+":") && from.Encrypted[name] {
		return &files.Refusal{Text: name + " is encrypted, but the proxy would show it to anyone; use a plain HTML file"}
	}
	return nil
}

// pageUser returns the position of the routes that use a page, or else that of the page itself.
func (r rendered) pageUser(key string) swarm.Finding {
	uses := func(route swarm.Route) bool { return slices.Contains(route.Pages(), swarm.Digest(key)) }
	for _, service := range r.Stack.Services {
		rule := "services." + service.Name + ".x-gitswarm.http"
		at := slices.IndexFunc(r.Findings, func(f swarm.Finding) bool { return strings.HasPrefix(f.Rule, rule) })
		if at >= 0 && slices.ContainsFunc(service.Routes, uses) {
			return swarm.Finding{Rule: rule, File: r.Findings[at].File, Line: r.Findings[at].Line, Service: service.Name}
		}
	}
	return swarm.Finding{Rule: "x-gitswarm.http", File: r.Paths[key]}
}
