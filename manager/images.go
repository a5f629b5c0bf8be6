package manager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/manager/internal/unreviewed"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxConcurrentResolves limits the concurrent registry lookups for one stack.
const maxConcurrentResolves = 8

// resolve pins each of the candidate's images to a digest. An unchanged image reference keeps its
// previous digest, so editing a comment in a stack that uses `:latest` restarts nothing and does
// not contact the registry.
func (r *renderer) resolve(ctx context.Context, _ *proposal, c *candidate) {
	if c.preview || c.unmerged {
		ctx = unreviewed.Mark(ctx)
	}
	if r.resolveBuilds(ctx, c); c.stack == nil {
		return
	}
	missing, refs := make(map[string]swarm.ImageFacts), make([]string, len(c.stack.Services))
	for i := range c.stack.Services {
		service := &c.stack.Services[i]
		if isBuilt(*service) || service.InheritsImage() {
			continue
		}
		facts, pinned := c.pinned(*service)
		service.Image = facts
		switch {
		case !pinned:
			refs[i] = service.Task.Image
		case lacksFacts(*service):
			image, _, _ := strings.Cut(service.Task.Image, "@")
			refs[i] = image + "@" + string(facts.Manifest)
		default:
			continue
		}
		missing[refs[i]] = swarm.ImageFacts{}
	}
	if err := r.resolveImages(ctx, missing); err != nil {
		c.refuse(swarm.ProblemWaiting, c.unusedBuildHint(err)+err.Error())
		return
	}
	for i := range c.stack.Services {
		service := &c.stack.Services[i]
		switch facts := missing[refs[i]]; {
		case service.InheritsImage(): // its service sorts before it
			owner := imageOwner(c.stack, *service)
			if service.Task.Image, service.Image = owner.Task.Image, owner.Image; owner.Image.Manifest == "" {
				continue // not built yet
			}
		case isBuilt(*service):
			continue
		case service.Image.Manifest != "":
			completeFacts(service, facts)
		default:
			service.Image = facts
		}
		applyFacts(service)
	}
}

// lacksFacts reports whether a service needs metadata of its pinned image that earlier builds did
// not record.
func lacksFacts(service swarm.Service) bool {
	return len(service.Image.Ports) == 0 && slices.ContainsFunc(service.Routes, routes.NeedsPort) ||
		len(service.Image.Env) == 0 && len(service.UnsetEnv) > 0 && !swarm.IsClusterImage(service.Task.Image)
}

// completeFacts adds that metadata from a new lookup of the same digest.
func completeFacts(service *swarm.Service, facts swarm.ImageFacts) {
	if len(service.Image.Ports) == 0 && slices.ContainsFunc(service.Routes, routes.NeedsPort) {
		service.Image.Ports = facts.Ports
	}
	if len(service.Image.Env) == 0 && len(service.UnsetEnv) > 0 {
		service.Image.Env = facts.Env
	}
}

func (c *candidate) pinned(service swarm.Service) (swarm.ImageFacts, bool) {
	if c.hasPinnedImage(service) {
		return service.Image, true
	}
	if slices.Contains(c.fresh, service.Task.Image) {
		return swarm.ImageFacts{}, false
	}
	for _, stack := range c.pins {
		before, found := stack.Service(service.Name)
		if found && before.Task.Image == service.Task.Image && before.Image.Manifest != "" {
			return before.Image, true
		}
	}
	return swarm.ImageFacts{}, false
}

// resolveImages looks up each image reference in its registry. The map's keys are the references,
// and the results are stored as its values.
func (s *clusterState) resolveImages(ctx context.Context, images map[string]swarm.ImageFacts) error {
	names := slices.Sorted(maps.Keys(images))
	facts := make([]swarm.ImageFacts, len(names))
	defaultPlatform := platform(s.placer.Nodes())
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentResolves)
	for i, name := range names {
		group.Go(func() (err error) {
			if swarm.IsClusterImage(name) {
				facts[i], err = s.resolvePushed(name)
				return err
			}
			image, err := s.registry.Resolve(ctx, name, defaultPlatform)
			if err != nil {
				return &resolveError{image: name, err: err}
			}
			if facts[i] = factsOf(image); !s.store.Speaks(swarm.ChangeLevel) {
				facts[i].Database, facts[i].Major, facts[i].DataDir = "", "", ""
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, name := range names {
		images[name] = facts[i]
	}
	return nil
}

func factsOf(image registry.Image) swarm.ImageFacts {
	return swarm.ImageFacts{
		Manifest: image.Manifest, Platforms: image.Platforms, Health: image.Health, StopSignal: image.StopSignal,
		Volumes: image.Volumes, Ports: image.ExposedPorts, Env: image.Env,
		Database: image.Database, Major: image.Major, DataDir: image.DataDir,
	}
}

// platform returns the platform of the first node that reports one. The health check of a
// multi-platform image is read from the variant for this platform.
func platform(nodes []swarm.Node) string {
	for _, node := range nodes {
		if node.Description.OS != "" {
			return node.Description.OS + "/" + node.Description.Arch
		}
	}
	return "linux/amd64"
}

// applyFacts copies image metadata into a service. It always sets the image digest. It sets the
// health check, stop signal and route ports only if the Compose file omits them. Of the unset
// variables, the spec gets those that the image may set.
func applyFacts(service *swarm.Service) {
	spec := &service.Task
	spec.Manifest = service.Image.Manifest
	spec.Health = registry.Health(spec.Health, service.Image.Health)
	spec.StopSignal = cmp.Or(spec.StopSignal, service.Image.StopSignal)
	spec.UnsetEnv = nil
	for _, name := range service.UnsetEnv {
		if known := service.Image.Env; len(known) == 0 || slices.Contains(known, name) {
			spec.UnsetEnv = append(spec.UnsetEnv, name)
		}
	}
	service.Routes = slices.Clone(service.Routes) // the slice may be shared with other revisions
	for i, route := range service.Routes {
		service.Routes[i] = routes.WithPort(route, service.Image.Ports)
	}
}
