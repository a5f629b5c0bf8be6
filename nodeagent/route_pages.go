package nodeagent

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// pagesOf returns the digests of the error and maintenance pages that the services' routes use.
func pagesOf(services []swarm.AssignedService) map[swarm.Digest]bool {
	used := map[swarm.Digest]bool{}
	for _, service := range services {
		for _, route := range service.Routes {
			for _, page := range route.Pages() {
				used[page] = true
			}
		}
	}
	return used
}

// loadPages returns the pages for the routing table. They are cached on disk, so they are available
// after a reboot without a manager. The error lists the missing pages, for which the router sends
// its default responses.
func (a *Agent) loadPages(ctx context.Context, services []swarm.AssignedService) (pages []router.Page, failed error) {
	loaded := map[swarm.Digest][]byte{}
	for digest := range pagesOf(services) {
		html, ok := a.pages[digest]
		if !ok {
			var err error
			if html, err = a.blob(ctx, digest, true); err != nil {
				failed = errors.Join(failed, fmt.Errorf("fetch error or maintenance page %s: %w", digest, err))
				continue
			}
		}
		loaded[digest] = html
		pages = append(pages, router.Page{Digest: digest, HTML: html})
	}
	a.pages = loaded
	return pages, failed
}
