package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// storePages stores the error and maintenance pages of a service's routes as blobs, and replaces
// the loader's content keys with their digests.
func (r *renderer) storePages(ctx context.Context, c *candidate, service *swarm.Service) (err error) {
	digests := map[swarm.Digest]swarm.Digest{}
	service.Routes = slices.Clone(service.Routes) // the slice may be shared with the loader's result
	for i := range service.Routes {
		route := &service.Routes[i]
		for _, key := range route.Pages() {
			if digests[key] != "" {
				continue
			}
			if digests[key], err = r.storeFile(ctx, c, swarm.File{Content: key}); err != nil {
				return fmt.Errorf("store page of route %s: %w", route.Name, err)
			}
		}
		route.ErrorPage.Page, route.Maintenance.Page = digests[route.ErrorPage.Page], digests[route.Maintenance.Page]
	}
	return nil
}
