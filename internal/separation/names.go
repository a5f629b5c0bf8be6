package separation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// ResolveNetworks is the part of Resolve for networks.
func (r Resolver) ResolveNetworks(stack *swarm.Stack) (refusals []Refusal) {
	renamed := map[string]string{}
	for i := range stack.Networks {
		network := &stack.Networks[i]
		if network.KnownAs != "" {
			network.KnownAs = r.Name(swarm.ShareNetwork, network.KnownAs)
		}
		if !network.External {
			continue
		}
		written := strings.TrimPrefix(network.Name, "/")
		resolved, refusal := r.external(swarm.ShareNetwork, written)
		if refusal == nil {
			refusal = r.awaitsStack(written, resolved)
		}
		if refusal != nil {
			refusal.Key = "networks." + flatten(written)
			refusals = append(refusals, *refusal)
		}
		if resolved == written {
			continue
		}
		if strings.Contains(resolved, "@") {
			resolved = "/" + flatten(resolved)
		}
		renamed[network.Name], network.Name = resolved, resolved
	}
	if len(renamed) == 0 {
		return refusals
	}
	slices.SortFunc(stack.Networks, func(a, b swarm.Network) int { return cmp.Compare(a.Name, b.Name) })
	for i := range stack.Services {
		attachments := slices.Clone(stack.Services[i].Task.Networks)
		for j, a := range attachments {
			attachments[j].Network = cmp.Or(renamed[a.Network], a.Network)
		}
		stack.Services[i].Task.Networks = attachments
	}
	return refusals
}

// awaitsStack refuses for now a name such as database_default that nothing has yet. A stack that appears later
// would not have the qualified name.
func (r Resolver) awaitsStack(written, resolved string) *Refusal {
	flat, own := flatten(written), flatten(resolved)
	if !strings.Contains(written, "/") || resolved != r.Scope.Own(written) || r.Scope.Home {
		return nil
	}
	if owner, _ := r.ownerOf(swarm.ShareNetwork, flat); owner != nil && owner.Scope == r.Scope || r.HasNetwork(flat) || r.HasNetwork(own) {
		return nil
	}
	if owner, _ := r.ownerOf(swarm.ShareNetwork, own); owner != nil {
		return nil
	}
	return &Refusal{Waits: true, Text: fmt.Sprintf(
		"environment %[1]s has no network %[2]s; add the stack that has it, or run `gitswarm network create %[2]s --env %[1]s`", r.Scope.Name, flat)}
}

func (r Resolver) resolveVolumes(stack *swarm.Stack) (refusals []Refusal) {
	for i := range stack.Volumes {
		volume := &stack.Volumes[i]
		if volume.KnownAs != "" {
			volume.KnownAs = r.Name(swarm.ShareVolume, volume.KnownAs)
		}
		if !volume.External {
			continue
		}
		resolved, refusal := r.external(swarm.ShareVolume, volume.Name)
		if refusal != nil {
			refusal.Key = "volumes." + flatten(volume.Name)
			refusals = append(refusals, *refusal)
		}
		if resolved != volume.Name {
			renameVolume(stack, volume.Name, resolved)
			volume.Name = resolved
		}
	}
	return refusals
}

func renameVolume(stack *swarm.Stack, from, to string) {
	for i := range stack.Services {
		service := &stack.Services[i]
		service.Task.Mounts = slices.Clone(service.Task.Mounts)
		for j, m := range service.Task.Mounts {
			if m.Kind == swarm.MountVolume && m.Source == from {
				service.Task.Mounts[j].Source = to
			}
		}
		if b := service.Backup; b != nil && b.Volume == from {
			service.Backup = new(*b)
			service.Backup.Volume = to
		}
	}
}

// ResolveFiles is the part of Resolve for secrets and configs, including those of builds.
func (r Resolver) ResolveFiles(stack *swarm.Stack) {
	resolved := func(files []swarm.File) []swarm.File {
		files = slices.Clone(files)
		for i, file := range files {
			if name, external := strings.CutPrefix(string(file.Content), swarm.ExternalContent); external {
				files[i].Content = swarm.Digest(swarm.ExternalContent + r.Name(FileRule(file.Kind), name))
				if strings.HasPrefix(file.Name, swarm.ExternalContent) {
					files[i].Name = string(files[i].Content)
				}
			}
		}
		return files
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		service.Task.Files = resolved(service.Task.Files)
		if service.Build != nil {
			service.Build = new(*service.Build) // services may share it
			service.Build.Secrets = resolved(service.Build.Secrets)
		}
	}
}

// FileRule returns the rule of the grant that shares an external secret or config.
func FileRule(kind swarm.FileKind) string {
	if kind == swarm.FileConfig {
		return swarm.ShareConfig
	}
	return swarm.ShareSecret
}

// resolveCallers makes an allow list admit the environment's own stacks. The stack that it names stays listed if a
// network is shared.
func (r Resolver) resolveCallers(stack *swarm.Stack) {
	if r.Scope.Home {
		return
	}
	sharesNetwork := slices.ContainsFunc(r.Grants, func(g swarm.Grant) bool {
		return g.Rule == swarm.ShareNetwork && string(g.Stack) == r.Scope.Name
	})
	for i := range stack.Services {
		var callers []swarm.ServiceID
		for _, caller := range stack.Services[i].Callers.Services {
			counterpart := r.Counterpart(caller.Stack())
			name := swarm.StackName(StackNames(string(caller.Stack()), r.Scope.Name)[0]) // in case it is deployed later
			if counterpart != nil {
				name = counterpart.Name
			}
			callers = append(callers, swarm.NewServiceID(name, caller.Name()))
			if counterpart == nil || sharesNetwork {
				callers = append(callers, caller)
			}
		}
		stack.Services[i].Callers.Services = slices.Compact(slices.Sorted(slices.Values(callers)))
	}
}

// AddServiceNames lets the services of data-staging be found as data_db and db.data too, as shared files call them.
// A service on a shared network gets no such name, because it would take the other environment's connections.
func (r Resolver) AddServiceNames(stack *swarm.Stack) {
	written := string(stack.Name)
	for _, separator := range []string{"-", "_"} {
		written = strings.TrimPrefix(strings.TrimSuffix(written, separator+r.Scope.Name), r.Scope.Name+separator)
	}
	if r.Scope.Home || written == string(stack.Name) {
		return
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		isShared := func(a swarm.Attachment) bool {
			owner, own := r.ownerOf(swarm.ShareNetwork, swarm.NewNetworkID(stack.Name, a.Network).Flat())
			names := append(own.names(), swarm.NewNetworkID(stack.Name, a.Network).Flat())
			return owner != nil && owner.Scope != r.Scope || slices.ContainsFunc(r.Grants, func(g swarm.Grant) bool {
				return g.Rule == swarm.ShareNetwork && slices.Contains(names, g.Value)
			})
		}
		if service.PreStart == nil && !slices.ContainsFunc(service.Task.Networks, isShared) {
			service.Names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(service.Names, []string{written + "_" + service.Name, service.Name + "." + written}))))
		}
	}
}
