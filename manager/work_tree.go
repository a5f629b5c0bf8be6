package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/compose/volumes"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxDotEnv = 1 << 20 // bytes

// A workTree is the directory on this host that `gitswarm up` runs. Only Up creates one, and only for
// an admin on the socket of a local cluster, so no commit is ever loaded with it.
type workTree struct {
	control.LocalTree
	top     string   // the git repository, or else the project's directory
	volumes []string // names of the stack's volumes on disk
	dotEnv  []byte   // the project's .env, if it is not committed
}

// newWorkTree returns nil for a request that has uploaded its files instead.
func (m *Manager) newWorkTree(ctx context.Context, request control.UpRequest) (*workTree, error) {
	if request.Tree == nil {
		return nil, nil
	}
	tree := &workTree{LocalTree: *request.Tree, top: request.HostDir}
	if !path.IsAbs(tree.Root) || path.Join(tree.Root, request.Dir) != request.HostDir {
		return nil, failure.Invalid("hostDir is not dir below the tree's root", "send absolute paths")
	}
	if _, err := os.Stat(request.HostDir); err != nil {
		return nil, failure.Conflict("the daemon cannot read the project: "+err.Error(), "move the project to a directory that the daemon can see")
	}
	if _, err := os.Stat(filepath.Join(tree.Root, ".git")); err == nil {
		tree.top = tree.Root
	}
	if request.Variables != nil { // if it cannot be read, the loader reports it as missing where it is needed
		name, _ := filepath.EvalSymlinks(filepath.Join(request.HostDir, ".env"))
		tree.dotEnv, _ = compose.FromDir(filepath.Dir(name)).ReadFile(filepath.Base(name), maxDotEnv)
	}
	if len(tree.DataDirs) == 0 {
		return tree, nil
	}
	err := m.awaitView(ctx, hasVolumeReport)
	view := m.store.View()
	for _, volume := range volumesOnDisk(view, swarm.StackName(request.Stack)) {
		if volume.Dropped.IsZero() {
			tree.volumes = append(tree.volumes, swarm.ServiceID(view.VolumeName(volume.ID)).Name())
		}
	}
	return tree, err
}

// hasVolumeReport reports whether any node has listed its volumes. That of a new cluster may not have yet.
func hasVolumeReport(view *store.View) bool {
	return slices.ContainsFunc(view.Nodes(), func(n swarm.Node) bool { return n.Description.Volumes != nil })
}

// adapt makes a candidate's project load from the working tree. The shell's variables are kept secret
// like stored ones, but are not stored.
func (w *workTree) adapt(project *compose.Project, c *candidate) {
	tree := &compose.WorkTree{
		Root: w.Root, Top: w.top, Home: w.Home, Services: w.Services, SkipDotEnv: w.SkipDotEnv, Encrypted: w.Encrypted,
		DataDirs: slices.Clone(w.DataDirs), Volumes: slices.Clone(w.volumes),
		DotEnv: map[string]string{}, DotEnvFile: w.dotEnv, Overrides: map[string]string{},
	}
	if project.WorkTree = tree; project.Stored == nil {
		project.Stored = map[string]compose.StoredVariable{}
	}
	for name, value := range c.variables.Values {
		if tree.DotEnv[name] = value.Text; value.Origin == variables.FromCommand {
			tree.Overrides[name] = value.Text
		} else if w.SkipDotEnv {
			delete(project.Stored, name)
		}
	}
	project.Variables = map[string]string{}
	for name, value := range w.Shell {
		project.Stored[name] = compose.StoredVariable{Value: value, Public: true}
		if slices.Contains([]string{"PWD", "HOME", "USER", "LOGNAME"}, name) { // masking them would garble every path
			project.Variables[name] = value
			delete(project.Stored, name)
		}
	}

	// The running stack tells exactly which directories are volumes. Without it, only the names do.
	running := cmp.Or(c.before, &swarm.Stack{})
	for _, service := range running.Services {
		if replicas, scaled := c.record.ReplicasOf(&service); !scaled || replicas > 0 || len(w.Services) > 0 {
			tree.Running = append(tree.Running, service.Name)
		}
		for _, mount := range service.Task.Mounts {
			if relative, err := filepath.Rel(path.Join(w.Root, c.found.Dir), mount.Source); mount.WorkTree && err == nil {
				tree.Volumes = slices.DeleteFunc(tree.Volumes, func(name string) bool { return name == volumes.Named(relative) })
			}
		}
	}
	for _, volume := range running.Volumes {
		if tree.Volumes = slices.DeleteFunc(tree.Volumes, func(name string) bool { return name == volume.Name }); volume.Folder != "" {
			tree.Volumes = append(tree.Volumes, volume.Name)
			tree.DataDirs = append(tree.DataDirs, path.Join(w.Root, c.found.Dir, volume.Folder))
		}
	}
}

// hiddenVolumes warns of the volumes on disk that are named after a mounted data directory, such as one
// that `volume undo` has brought back. The running services keep the directory.
func (w *workTree) hiddenVolumes(stack swarm.StackName, mounts []develop.BindMount) (warnings []string) {
	for _, mount := range mounts {
		if slices.Contains(w.volumes, mount.Volume) && slices.Contains(w.DataDirs, mount.Source) {
			warnings = append(warnings, fmt.Sprintf("volume %s/%s is not used, because the project mounts %s itself; to use the volume instead, run `gitswarm down` and `gitswarm up`",
				stack, mount.Volume, mount.Source))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// confine makes a mount of a system directory an ordinary bind mount, which needs a grant, unless it is
// part of the project. A project in /root/shop needs none for its own files, but does for ~/.ssh.
func (w *workTree) confine(stack *swarm.Stack) {
	within := func(name, dir string) bool { return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/") }
	system := slices.ContainsFunc(policy.SystemDirs(), func(dir string) bool { return within(dir, w.top) })
	for _, service := range stack.Services {
		for i, mount := range service.Task.Mounts {
			if policy.SensitivePath(mount.Source) && (system || !within(mount.Source, w.top)) {
				service.Task.Mounts[i].WorkTree = false
			}
		}
	}
}

// starts returns the services that `gitswarm down SERVICE` has stopped and that this request starts.
func (w *workTree) starts(c *candidate) (names []string) {
	var visit func(name string)
	visit = func(name string) {
		if service, found := c.stack.Service(name); found && !slices.Contains(names, name) {
			names = append(names, name)
			for _, dependency := range service.DependsOn {
				visit(dependency.Service)
			}
		}
	}
	for _, service := range c.stack.Services {
		if len(w.Services) == 0 || slices.Contains(w.Services, service.Name) {
			visit(service.Name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool {
		replicas, scaled := c.record.Scale[name]
		return !scaled || replicas > 0
	})
}

// checkWorkTree finishes a loaded candidate of `gitswarm up`.
func (p *applier) checkWorkTree(c *candidate) {
	if c.stack == nil {
		return
	}
	if p.workTree != nil {
		p.workTree.confine(c.stack)
		p.outline, p.starts = c.loaded.Outline, p.workTree.starts(c)
	}
	if missing := p.placer.MissingExternals(p.view, c.stack); len(missing) > 0 { // a commit would wait for them
		c.refuse(swarm.ProblemLoad, "cannot "+strings.Join(missing, "\ncannot "))
	}
}

// forgetHostMounts removes the record of the directories that a stack has mounted.
func (c *Config) forgetHostMounts(name swarm.StackName) error {
	if c.DataDir == "" {
		return nil
	}
	return os.RemoveAll(hostmounts.Path(c.DataDir, name))
}

// asMounted returns a candidate's stack as the node would mount it. A stored revision of `gitswarm up` goes on
// using the volumes that its directories became in the switch to git, if those are still on this host.
func (r *renderer) asMounted(view *store.View, c *candidate) (*swarm.Stack, error) {
	if !c.stored || r.config.DataDir == "" {
		return c.stack, nil
	}
	record, err := hostmounts.Read(hostmounts.Path(r.config.DataDir, c.found.Name))
	if err != nil || len(record.Seeds) == 0 {
		return c.stack, err
	}
	here := func(v swarm.KeptVolume) bool { return v.Node == r.config.Node && v.Current() }
	stack, running := *c.stack, runningServices(view, c.record, c.before, c.accepted)
	stack.Services = slices.Clone(stack.Services)
	for i, service := range stack.Services {
		old, _ := running.Service(service.Name)
		stack.Services[i].Task.Mounts = slices.Clone(service.Task.Mounts)
		for j, mount := range service.Task.Mounts {
			volume, copied := record.VolumeFor(service.Name, mount)
			inUse := slices.ContainsFunc(old.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Target == mount.Target })
			if copied && inUse && slices.ContainsFunc(view.CopiesOf(swarm.NewVolumeID(stack.Name, volume.Source)), here) {
				stack.Services[i].Task.Mounts[j] = volume
			}
		}
	}
	return &stack, nil
}

// describe loads a working tree in place, with the cluster's keys and variables, to tell which of its
// files the stack needs. The commit has only those that the client knew of.
func (p *applier) describe(ctx context.Context, from *gitsync.Commit, found gitsync.Found) (develop.Outline, error) {
	record, _ := p.view.Stack(found.Name)
	c, err := p.candidate(ctx, from, found, record)
	if err != nil {
		return develop.Outline{}, err
	}
	c.workTree = p.workTree
	err = p.render(ctx, p.decrypting(ctx, keyringOf(p.view, "", ""), compose.FromDir(p.workTree.Root)), []*candidate{c})
	return c.loaded.Outline, errors.Join(err, (&proposal{candidates: []*candidate{c}}).rejected("nothing was applied"))
}

// withoutTakenDown omits the services that `gitswarm down SERVICE` has stopped and that this `up` leaves out,
// such as those of a profile. Their volumes stay, as after `down`.
func (c *candidate) withoutTakenDown(running *swarm.Stack) *swarm.Stack {
	fromUp := c.workTree != nil || c.approved && c.record.Applied.Local()
	if !fromUp || running == nil {
		return running
	}
	rest := *running
	rest.Services = slices.DeleteFunc(slices.Clone(rest.Services), func(s swarm.Service) bool {
		replicas, scaled := c.record.ReplicasOf(&s)
		_, stays := c.stack.Service(s.Name)
		return scaled && replicas == 0 && !stays
	})
	return &rest
}
