package dispatcher

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// factsKept bounds the specs that are remembered.
const factsKept = 20_000

// specs remembers what assignments need of specs.
type specs struct {
	mu    sync.Mutex
	facts map[swarm.Digest]specFacts

	revisions revisionCache
	trees     treeCache
}

type specFacts struct {
	Facts
	missing  bool         // the spec could not be read
	registry string       // that the image is from
	manifest swarm.Digest // of the image
	written  []string     // the named volumes that a leased task writes to

	directories []swarm.Digest // the trees that it mounts
}

func (s *specs) known(digest swarm.Digest) (specFacts, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	facts, known := s.facts[digest]
	return facts, known
}

func (s *specs) keep(digest swarm.Digest, facts specFacts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.facts == nil || len(s.facts) >= factsKept {
		s.facts = make(map[swarm.Digest]specFacts)
	}
	s.facts[digest] = facts
}

func (d *Dispatcher) facts(ctx context.Context, digest swarm.Digest) Facts {
	return d.read(ctx, digest).Facts
}

// read reads a spec's blob, once; a manager that does not have it asks the
// others, so this may take its time. A spec that cannot be read has none: its
// tasks' agents report why.
func (d *Dispatcher) read(ctx context.Context, digest swarm.Digest) specFacts {
	if facts, known := d.specs.known(digest); known {
		return facts
	}
	var spec swarm.TaskSpec
	data, err := d.config.Blobs.Get(ctx, digest)
	if err == nil {
		err = codec.Decode(data, &spec)
	}
	if err != nil {
		if ctx.Err() == nil {
			d.log.Error("failed to read task spec", "digest", digest, "err", err)
		}
		return specFacts{missing: true}
	}

	facts := specFacts{
		Facts:    Facts{Hostname: spec.Hostname, Networks: spec.Networks, Checked: spec.Health != nil, Shares: spec.Beside()},
		registry: swarm.RegistryOf(spec.Image),
		manifest: spec.Manifest,
	}
	for _, mount := range spec.Mounts {
		if spec.Leased && mount.Kind == swarm.MountVolume && mount.Source != "" && !mount.ReadOnly {
			facts.written = append(facts.written, mount.Source)
		}
	}
	for _, file := range spec.Files {
		facts.Files = append(facts.Files, file.Content)
		if file.Kind == swarm.FileDirectory {
			facts.directories = append(facts.directories, file.Content)
		}
	}
	if spec.Templates {
		facts.Template = &spec
	}
	d.specs.keep(digest, facts)
	return facts
}

// Blob gives a session the content of a digest that a task of its node names.
func (d *Dispatcher) Blob(ctx context.Context, request wire.BlobRequest) ([]byte, error) {
	node, live := d.nodeOf(request.Session)
	if !live {
		return nil, wire.ErrSessionOver
	}
	if err := d.authorize(ctx, node); err != nil {
		return nil, err
	}
	view := d.config.Store.View()
	if d.names(ctx, node, request.Digest) || d.isCertificate(request.Digest) || isOfRoute(view, request.Digest) || isPreviewPassword(view, node, request.Digest) {
		return d.config.Blobs.Get(ctx, request.Digest)
	}
	if spec, found := d.findExpandedSpec(ctx, node, request.Digest); found {
		return spec, nil
	}
	if found, err := d.inDirectory(ctx, node, request.Digest); found {
		return d.config.Blobs.Get(ctx, request.Digest)
	} else if err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("not referenced by any task on node %s", node)
}

// isCertificate reports whether the digest is that of a host name's certificate, which
// every node has.
func (d *Dispatcher) isCertificate(digest swarm.Digest) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hosts.hasCertificate(digest)
}

// isOfRoute reports whether the digest is that of what a route does with requests, which
// every node has.
func isOfRoute(view *store.View, digest swarm.Digest) bool {
	uses := func(r swarm.Route) bool { return r.Sealed == digest || slices.Contains(r.Pages(), digest) }
	return slices.ContainsFunc(view.Endpoints(), func(e swarm.Endpoint) bool { return slices.ContainsFunc(e.Routes, uses) })
}

// names reports whether a task on the node names the digest.
func (d *Dispatcher) names(ctx context.Context, node swarm.NodeID, digest swarm.Digest) bool {
	for _, task := range d.config.Store.View().TasksOn(node) {
		if task.Spec == digest {
			return true
		}
		for _, file := range d.facts(ctx, task.Spec).Files {
			if file == digest {
				return true
			}
		}
	}
	return false
}

// Registry tells a session how a registry is reached that an image of its
// node's tasks is from.
func (d *Dispatcher) Registry(ctx context.Context, request wire.RegistryRequest) (swarm.RegistryAccess, error) {
	node, live := d.nodeOf(request.Session)
	if !live {
		return swarm.RegistryAccess{}, wire.ErrSessionOver
	}
	if err := d.authorize(ctx, node); err != nil {
		return swarm.RegistryAccess{}, err
	}
	for _, task := range d.config.Store.View().TasksOn(node) {
		if d.config.Registries != nil && d.read(ctx, task.Spec).registry == request.Host {
			return d.config.Registries(ctx, request.Host)
		}
	}
	return swarm.RegistryAccess{}, nil
}
