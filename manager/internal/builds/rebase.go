package builds

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Rebase implements `redeploy --pull` for the named services of a stack, or for all if none is
// named. Afterwards stack.Builds has a build for each service that lacks an image, whose base images
// have moved, or that is built on top of such a service.
func Rebase(state State, stack *swarm.Stack, preview string, services []string, resolve func(image string) (swarm.Digest, error)) error {
	r := rebaser{state: state, preview: preview, resolve: resolve, selected: map[string]bool{}, done: map[string]swarm.Build{}}
	for _, service := range stack.Services {
		if len(services) == 0 || slices.Contains(services, service.Name) {
			addWithNeeds(state, r.selected, service.BuildID)
		}
	}
	stack.Builds = nil
	for i, service := range stack.Services {
		if service.Build == nil {
			continue
		}
		build, err := r.rebase(service.BuildID)
		if err != nil {
			return fmt.Errorf("service %s: %w", service.Name, err)
		}
		if build.ID != service.BuildID || service.Image.Manifest == "" {
			stack.Services[i].BuildID = build.ID
			request(stack, service.Name, build)
		}
	}
	return nil
}

type rebaser struct {
	state    State
	preview  string
	resolve  func(image string) (swarm.Digest, error)
	selected map[string]bool        // builds whose base images are resolved again
	done     map[string]swarm.Build // by former ID
}

func (r rebaser) rebase(id string) (build swarm.Build, err error) {
	if build, found := r.done[id]; found {
		return build, nil
	}
	old, found := r.state.Build(id)
	if !found {
		return old, fmt.Errorf("build %s is no longer recorded; push a commit that changes the stack", id)
	}
	build = old
	build.Bases, build.Needs = maps.Clone(old.Bases), maps.Clone(old.Needs)
	for name, need := range old.Needs {
		dependency, err := r.rebase(need)
		if err != nil {
			return old, err
		}
		build.Needs[name] = dependency.ID
	}
	if r.selected[id] {
		for _, image := range slices.Sorted(maps.Keys(old.Bases)) {
			if build.Bases[image], err = r.resolve(image); err != nil {
				return old, err
			}
		}
	}
	if !maps.Equal(build.Bases, old.Bases) || !maps.Equal(build.Needs, old.Needs) {
		build.Preview = r.preview // old may be production's
		build.ID = idOf(build, build.Files)
	}
	r.done[id] = build
	return build, nil
}

// addWithNeeds adds a build and all that it depends on to a set.
func addWithNeeds(state State, set map[string]bool, id string) {
	if id == "" || set[id] {
		return
	}
	set[id] = true
	build, _ := state.Build(id)
	for _, need := range build.Needs {
		addWithNeeds(state, set, need)
	}
}
