package builds

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Renewal is a request to `redeploy` with new images.
type Renewal struct {
	Services []string // none means all
	Pull     bool     // resolve image tags again
	NoCache  bool     // build again, without the cache
}

// Selects reports whether the request names a service, or the service of a pre_start step.
func (r Renewal) Selects(service swarm.Service) bool {
	return len(r.Services) == 0 || slices.Contains(r.Services, swarm.DeclaredService(service.Name))
}

// Rebase applies a renewal to the builds of a stack. Afterwards stack.Builds has a build for each
// service that lacks an image, whose base images have moved, whose build is forced, or that is built on
// top of such a service.
func Rebase(state State, stack *swarm.Stack, preview string, renewal Renewal, resolve func(image string) (swarm.Digest, error)) error {
	r := rebaser{Renewal: renewal, state: state, preview: preview, resolve: resolve, selected: map[string]bool{}, done: map[string]swarm.Build{}}
	for _, service := range stack.Services {
		if renewal.Selects(service) {
			addWithNeeds(state, r.selected, service.BuildID)
		}
	}
	for _, build := range state.Builds() {
		r.generation = max(r.generation, build.Generation+1)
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
	Renewal
	generation int // higher than that of any recorded build

	state    State
	preview  string
	resolve  func(image string) (swarm.Digest, error)
	selected map[string]bool        // builds that the renewal applies to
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
	if r.selected[id] && r.Pull {
		for _, image := range slices.Sorted(maps.Keys(old.Bases)) {
			if build.Bases[image], err = r.resolve(image); err != nil {
				return old, err
			}
		}
	}
	forced := r.selected[id] && r.NoCache
	if forced {
		build.Generation = r.generation
	}
	if forced || !maps.Equal(build.Bases, old.Bases) || !maps.Equal(build.Needs, old.Needs) {
		build.Preview, build.NoCache = r.preview, forced // old may be production's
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
