package builds

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// servicePrefix begins the image of a context that is another service's image.
const servicePrefix = "service:"

// State is the part of the cluster state that decisions about builds depend on.
type State interface {
	Build(id string) (swarm.Build, bool)
	Builds() []swarm.Build
	ImageAvailable(swarm.Digest) bool
	Cluster() (swarm.Cluster, bool)
	Nodes() []swarm.Node
}

// Blobs stores encrypted content.
type Blobs interface {
	Get(context.Context, swarm.Digest) ([]byte, error)
	PutSecret(context.Context, []byte) (swarm.Digest, error)
}

// definition is the content of swarm.Build.Definition.
type definition struct {
	Spec       swarm.BuildSpec `cbor:"1,keyasint,omitempty"`
	Dockerfile string          `cbor:"2,keyasint,omitempty"` // hash of the file
}

// Usable reports whether containers can be started from a build's image.
func Usable(state State, build swarm.Build) bool {
	return build.State == swarm.BuildSucceeded && state.ImageAvailable(build.Image.Manifest)
}

// Origin says where the files of a stack come from.
type Origin struct {
	Source  swarm.SourceID
	Commit  *gitsync.Commit
	Preview string // name of the preview, if any
	Upload  bool   // Commit is not in git, so the contexts must be stored
}

// A Resolver finds the builds that the services of one stack need. It starts none.
type Resolver struct {
	Origin
	State    State
	Blobs    Blobs
	Stack    *swarm.Stack
	Previous []*swarm.Stack // earlier revisions, newest first; they provide the base image pins

	resolved map[string]swarm.Build // by service; zero while the service is being resolved
}

// Resolve returns the build of a service. Unless it is usable, it is also added to Stack.Builds.
func (r *Resolver) Resolve(ctx context.Context, service swarm.Service) (swarm.Build, error) {
	if build, seen := r.resolved[service.Name]; seen {
		if build.ID == "" {
			return build, badInput("service %s is built from its own image, through FROM or additional_contexts of other services; break the cycle", service.Name)
		}
		return build, nil
	}
	if r.resolved == nil {
		r.resolved = map[string]swarm.Build{}
	}
	r.resolved[service.Name] = swarm.Build{}
	build, err := r.describe(ctx, service)
	if err == nil {
		build, err = r.identify(ctx, build, service)
	}
	if err != nil {
		return build, err
	}
	if r.resolved[service.Name] = build; !Usable(r.State, build) {
		request(r.Stack, service.Name, build)
	}
	return build, nil
}

// describe returns the inputs of a service's build, except for its files and base images.
func (r *Resolver) describe(ctx context.Context, service swarm.Service) (build swarm.Build, err error) {
	d := definition{Spec: *service.Build}
	build = swarm.Build{Source: r.Source, Revision: r.Commit.Revision, Preview: r.Preview, File: d.Spec.Dockerfile}
	if build.Platforms, err = platformsOf(r.State, service); err != nil {
		return build, err
	}
	d.Spec.Platforms, d.Spec.Contexts = nil, slices.Clone(d.Spec.Contexts)
	if build.Needs, err = r.dependencies(ctx, d.Spec.Contexts); err != nil {
		return build, err
	}
	for _, secret := range d.Spec.Secrets {
		if secret.Content != "" {
			build.Secrets = append(build.Secrets, secret.Content)
		}
	}
	if d.Spec.Dockerfile != "" {
		if d.Dockerfile, err = r.Commit.Tree.Hash(d.Spec.Dockerfile); err != nil {
			return build, classify(err)
		}
	}
	data, err := codec.Encode(d)
	if err == nil {
		build.Definition, err = r.Blobs.PutSecret(ctx, data)
	}
	return build, err
}

// dependencies resolves the `service:` contexts. It turns them into image contexts, which the builder
// asks the leader for.
func (r *Resolver) dependencies(ctx context.Context, contexts []swarm.NamedContext) (map[string]string, error) {
	needs := map[string]string{}
	for i, named := range contexts {
		name := named.Service
		contexts[i].Service = ""
		switch other, found := r.Stack.Service(name); {
		case name == "":
		case !found:
			return nil, badInput("context %s refers to service %s, which is not in the stack; check its name and profiles", named.Name, name)
		case other.Build == nil: // a preview has overridden its image
			contexts[i].Image = other.Task.Image
		default:
			build, err := r.Resolve(ctx, other)
			if err != nil {
				return nil, err
			}
			needs[named.Name], contexts[i].Image = build.ID, servicePrefix+name
		}
	}
	return needs, nil
}

// identify returns an existing build that has the wanted inputs, or completes a new one.
func (r *Resolver) identify(ctx context.Context, want swarm.Build, service swarm.Service) (swarm.Build, error) {
	files, err := listFiles(ctx, r.Commit.Tree, *service.Build)
	if err != nil {
		return want, err
	}
	previous := r.previous(service.Name)
	want.Bases, want.Generation = previous.Bases, previous.Generation
	known := slices.Concat([]swarm.Build{previous}, r.State.Builds(), r.Stack.Builds)
	slices.SortStableFunc(known, func(a, b swarm.Build) int { return trueFirst(Usable(r.State, a), Usable(r.State, b)) })
	for _, build := range known {
		if !r.compatible(build, want) {
			continue
		}
		if abandoned := build.State == swarm.BuildCanceled && build.Image.Manifest == ""; !abandoned && files.digest(build.Reads) == build.Files {
			return build, nil
		}
		if want.Reads == nil && !r.Upload {
			want.Reads = build.Reads // a guess, so that unrelated commits do not cancel the new build
		}
	}
	want.ID, want.Files = idOf(want, files.digest(nil)), files.digest(want.Reads)
	if build, _ := r.State.Build(want.ID); Usable(r.State, build) {
		return build, nil
	}
	if r.Upload {
		var archive bytes.Buffer
		if err = files.writeArchive(&archive, *service.Build); err == nil {
			want.Upload, err = r.Blobs.PutSecret(ctx, archive.Bytes())
		}
	}
	return want, err
}

// previous returns the service's latest build, or the zero Build. A preview begins with production's base
// images, which the cached steps depend on and which the commit will get after its merge.
func (r *Resolver) previous(service string) swarm.Build {
	for _, stack := range r.Previous {
		before, _ := stack.Service(service)
		if build, found := r.State.Build(before.BuildID); found {
			return build
		}
	}
	id := swarm.NewServiceID(r.Stack.Name, service)
	if production := productionBuild(r.State, r.Source, r.Preview, id); production.ID != "" {
		return swarm.Build{Bases: production.Bases}
	}
	return swarm.Build{}
}

// compatible reports whether build can stand in for want if their files are equal. A preview may
// use production's images, but nothing else ever uses a preview's.
func (r *Resolver) compatible(build, want swarm.Build) bool {
	for reference, pinned := range want.Bases {
		if used, found := build.Bases[reference]; found && used != pinned {
			return false
		}
	}
	if build.Generation < want.Generation {
		return false
	}
	trusted := build.Preview == want.Preview || build.Preview == "" && Usable(r.State, build)
	return trusted && build.Source == want.Source && build.Definition == want.Definition && maps.Equal(build.Needs, want.Needs) &&
		!slices.ContainsFunc(want.Platforms, func(p string) bool { return !slices.Contains(build.Platforms, p) })
}

func idOf(b swarm.Build, files swarm.Digest) string {
	inputs := fmt.Appendf(nil, "%q %q %q %q %q %q %q", b.Source, b.Preview, b.Definition, b.Platforms, b.Needs, b.Bases, files)
	if b.Generation > 0 {
		inputs = fmt.Appendf(inputs, " %d", b.Generation)
	}
	sum := sha256.Sum256(inputs)
	return fmt.Sprintf("%x", sum[:16])
}

// request adds the inputs of a build to those that a stack waits for.
func request(stack *swarm.Stack, service string, b swarm.Build) {
	at := slices.IndexFunc(stack.Builds, func(other swarm.Build) bool { return other.ID == b.ID })
	if at < 0 {
		at = len(stack.Builds)
		stack.Builds = append(stack.Builds, swarm.Build{
			ID: b.ID, Source: b.Source, Revision: b.Revision, Preview: b.Preview, Definition: b.Definition, Secrets: b.Secrets,
			Platforms: b.Platforms, Needs: b.Needs, Bases: b.Bases, Reads: b.Reads, Files: b.Files, Upload: b.Upload, File: b.File,
			Generation: b.Generation, NoCache: b.NoCache,
		})
	}
	stack.Builds[at].Services = append(stack.Builds[at].Services, swarm.NewServiceID(stack.Name, service))
}

// trueFirst compares booleans for sorting.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
