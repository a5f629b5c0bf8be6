package manager

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/internal/volumeops"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// contents returns the definition of every stack. For a stack that the commit changes, it returns
// the proposed definition instead of the accepted one. The definitions are loaded once, on the
// first lookup of a network or volume name.
type contents func() ([]claims.Claimant, error)

func (r *renderer) contentsWith(ctx context.Context, candidates []*candidate) contents {
	return sync.OnceValues(func() (all []claims.Claimant, err error) {
		listed := make(map[swarm.StackName]bool)
		for _, c := range candidates {
			content := claims.Claimant{Next: c.accepted, Now: c.accepted}
			if loaded := &c.loaded.Stack; loaded.Name != "" { // includes a candidate that has since been put on hold
				content.Next = loaded
				listed[loaded.Was], listed[c.former] = true, true
			}
			listed[c.found.Name] = true
			all = append(all, content)
		}
		for _, record := range r.store.View().Stacks() {
			if listed[record.Name] || record.Removing {
				continue
			}
			stack, err := r.content(ctx, record.Accepted.Content)
			if err != nil {
				return nil, err
			}
			claimant := claims.Claimant{Next: stack, Now: stack}
			if record.Held() && record.Joint.Waits { // it may be waiting for the stack that takes over its names
				if claimant.Next, err = r.content(ctx, record.Head.Content); err != nil {
					return nil, err
				}
			}
			all = append(all, claimant)
		}
		return all, nil
	})
}

// checkNames rejects a stack that gives a network or volume a name that another stack already uses.
func (r *renderer) checkNames(view *store.View, c *candidate) {
	if c.checkShadowedNetworks(view); c.stack == nil {
		return
	}
	stack := c.stack
	if !slices.ContainsFunc(stack.Networks, func(n swarm.Network) bool { return n.KnownAs != "" }) &&
		!slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return v.KnownAs != "" }) {
		return
	}
	all, err := c.all()
	if err != nil {
		c.refuse(swarm.ProblemWaiting, err.Error())
		return
	}
	shared := func(kind, name string) bool {
		if kind == claims.NetworkName {
			_, exists := view.Network(swarm.NetworkID(name))
			return exists
		}
		_, exists := volumeops.OperatorVolume(view, swarm.NewExternalVolumeID(name))
		return exists
	}
	var found []swarm.Finding
	stack.Networks, stack.Volumes, found = claims.Names(claims.Claimant{Next: stack, Now: c.accepted}, all, shared, c.loaded.KeyPlace)
	if rejected := refusals(found); len(rejected) > 0 {
		c.refuse(swarm.ProblemWaiting, rejected[0].Text, rejected...)
		return
	}
	c.loaded.Findings = append(c.loaded.Findings, found...)
}

// checkShadowedNetworks warns if a cluster network has the name STACK_KEY of one of the stack's own.
// It refuses a rename to such a name, which would separate the stack from those that follow the rename.
func (c *candidate) checkShadowedNetworks(view *store.View) {
	for _, network := range c.stack.Networks {
		name := swarm.NewNetworkID(c.found.Name, network.Name).Flat()
		if _, shadowed := view.Network(swarm.NetworkID(name)); !shadowed || network.External || network.KnownAs != "" {
			continue
		}
		finding := swarm.Finding{Rule: "networks." + network.Name, Class: swarm.Warned, Text: fmt.Sprintf(
			"the cluster also has a network named %[1]s, which other stacks will use. "+
				"To use it here too, set networks: {%[2]s: {external: true, name: %[1]s}}", name, network.Name)}
		if finding.File, finding.Line = c.loaded.KeyPlace(finding.Rule); finding.File == "" && len(c.found.Files) > 0 {
			finding.File = c.found.Files[0] // the default network needs no declaration
		}
		if _, renames := view.Stack(c.former); renames {
			finding.Class = swarm.Refused
			c.refuse(swarm.ProblemWaiting, finding.Text, finding)
			return
		}
		c.loaded.Findings = append(c.loaded.Findings, finding)
	}
}

// onlyNames reports whether this build renders the stack the same as the previous build, apart from
// its shared names. These are the names by which other stacks refer to its networks and volumes.
// Such a change is accepted without a commit, because it affects no container and other stacks may
// be waiting for the names.
func (c *candidate) onlyNames() bool {
	if c.problem != nil || c.record.Problem != nil || c.stack == nil || c.accepted == nil ||
		c.head.Content == c.record.Accepted.Content || c.record.Accepted.Content != c.record.Healthy.Content {
		return false
	}
	prev, err := codec.Encode(withoutNames(*c.accepted))
	if err != nil {
		return false
	}
	next, err := codec.Encode(withoutNames(*c.stack))
	return err == nil && bytes.Equal(prev, next)
}

func withoutNames(stack swarm.Stack) swarm.Stack {
	stack.Networks, stack.Volumes = slices.Clone(stack.Networks), slices.Clone(stack.Volumes)
	for i := range stack.Networks {
		stack.Networks[i].KnownAs = ""
	}
	for i := range stack.Volumes {
		stack.Volumes[i].KnownAs = ""
	}
	return stack
}

// ownedVolume looks up the volume that another stack declares under the given name, and returns it
// as the first result. If the candidate already has its own volume with that name, it keeps using
// its own. In that case the first result is zero, and the second is the ID of the other stack's
// volume.
func (r *renderer) ownedVolume(ctx context.Context, view *store.View, c *candidate, name string) (found swarm.KeptVolume, kept swarm.VolumeID, err error) {
	all, err := c.all()
	if err != nil {
		return found, "", err
	}
	var others []*swarm.Stack
	for _, other := range all {
		if other.Next != nil && other.Next.Name != c.found.Name {
			others = append(others, other.Next)
		}
	}
	owner, key := claims.Owner(others, claims.VolumeName, strings.Replace(name, "/", "_", 1))
	if owner == nil {
		return found, "", nil
	}
	found.ID = swarm.NewVolumeID(owner.Name, key)
	if exists, _ := placement.VolumesNamed(view, swarm.NewVolumeID(c.found.Name, name)); len(exists) > 0 && exists[0].ID != found.ID {
		return swarm.KeptVolume{}, found.ID, nil
	}
	found.Mount, err = r.sharedMount(ctx, owner, key)
	return found, "", err
}

// sharedMount returns the stack's mount of the named volume if that volume is a network share or a
// host directory. Otherwise it returns nil.
func (r *renderer) sharedMount(ctx context.Context, stack *swarm.Stack, volume string) (*swarm.Mount, error) {
	for _, service := range stack.Services {
		at := slices.IndexFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Volume == volume && m.Kind != swarm.MountVolume })
		if at < 0 {
			continue
		}
		spec := service.Task
		if _, err := r.unseal(ctx, &spec); err != nil { // the secret part holds the share's passwords
			return nil, fmt.Errorf("read stack %s's mount of volume %s: %w", stack.Name, volume, err)
		}
		share := spec.Mounts[at]
		share.Target, share.Volume, share.Subpath, share.NoCopy = "", "", "", false
		return &share, nil
	}
	return nil, nil
}
