package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// requireLocal keeps `gitswarm up` and `gitswarm down` away from any cluster that may be production.
func requireLocal(view *store.View) error {
	const remedy = "push a commit to change it, or use `gitswarm stack apply` in an emergency"
	switch cluster, _ := view.Cluster(); {
	case len(view.Sources()) > 0:
		return failure.Conflict("this cluster follows git, so up and down do not change it", remedy)
	case !cluster.Settings.Local:
		return failure.Conflict("this cluster was not created by `gitswarm up` or has followed git, so up and down do not change it",
			"deploy from git with `gitswarm init --repo .`")
	case len(view.Nodes()) > 1:
		return failure.Conflict("this cluster has several nodes, so up and down do not change it", "deploy from git with `gitswarm init --repo .`")
	}
	return nil
}

// localRecord returns a stack's record, which is zero if there is none. Two directories with the same
// name must not replace each other's containers.
func localRecord(view *store.View, name swarm.StackName, hostDir string) (swarm.StackRecord, error) {
	record, _ := view.Stack(name)
	if err := requireLocal(view); err != nil {
		return record, err
	}
	if record.Applied.Local() && hostDir != "" && record.Applied.Dir != hostDir {
		return record, failure.Conflict(fmt.Sprintf("project %s was started from %s", name, record.Applied.Dir),
			fmt.Sprintf("choose another name with -p, or remove it with `gitswarm down -p %s`", name))
	}
	return record, nil
}

// Up is Apply for a stack without a source. The request's archive has been extracted to dir, which
// is otherwise empty. Content that failed before is tried again, since the user asks for it.
func (m *Manager) Up(ctx context.Context, request control.UpRequest, dir, by string) (result control.UpResult, err error) {
	name := swarm.StackName(request.Stack)
	before, err := localRecord(m.store.View(), name, request.HostDir)
	if err != nil {
		return result, err
	}
	if result.Warnings, err = m.storeDotEnv(ctx, name, request.Variables, by); err != nil {
		return result, err
	}
	p := &applier{
		planner: planner{renderer: m.renderer}, by: by, hostDir: request.HostDir,
		req: control.ApplyRequest{Dir: dir, Reason: "gitswarm up in " + request.HostDir, Approve: request.Approve},
	}
	if p.workTree, err = m.newWorkTree(ctx, request); err != nil {
		return result, err
	}
	from, err := p.readDir()
	if err != nil {
		return result, err
	}
	found := []gitsync.Found{{Name: name, Dir: request.Dir, Files: request.Files, Profiles: request.Profiles}}
	if p.view = m.store.View(); p.workTree != nil && p.workTree.Describe {
		result.Outline, err = p.describe(ctx, from, found[0])
		return result, err
	}
	for err = store.ErrStale; errors.Is(err, store.ErrStale); { // the previous change may still be rolling out
		p.view = m.store.View()
		if before, err = localRecord(p.view, name, request.HostDir); err == nil {
			_, err = p.accept(ctx, from, found)
		}
	}
	if err != nil {
		return result, err
	}

	if before.IsStopped() {
		if err := m.SetStopped(ctx, name, false, by); err != nil {
			return result, err
		}
	}
	if err := m.startBeforeBuild(ctx, name, p.starts, by); err != nil {
		return result, err
	}
	record, _ := m.store.View().Stack(name)
	if result.Outline = p.outline; p.workTree != nil {
		result.Warnings = append(result.Warnings, p.workTree.hiddenVolumes(name, p.outline.Mounts)...)
	}
	for _, warning := range record.Warnings {
		result.Warnings = append(result.Warnings, compose.FindingText(warning))
	}
	failed := slices.Contains([]swarm.Phase{swarm.PhaseFailed, swarm.PhaseRolledBack, swarm.PhasePaused}, before.Rollout.Phase)
	if failed {
		result.After = before.Rollout.ID
	}
	if failed && record.Head.Content == before.Rollout.To.Content {
		err = m.Retry(ctx, name, by)
	}
	return result, err
}

// startBeforeBuild starts stopped services of a stack that waits for a build. Accepting a revision
// does that for any other stack.
func (m *Manager) startBeforeBuild(ctx context.Context, name swarm.StackName, services []string, by string) error {
	record, _ := m.store.View().Stack(name)
	if len(services) == 0 || !record.AwaitsBuild() {
		return nil
	}
	running, err := m.content(ctx, revisions.Base(record).Content)
	if err != nil {
		return err
	}
	replicas := map[string]int{}
	for _, name := range services {
		service, _ := running.Service(name)
		replicas[name] = service.Replicas
	}
	return m.Scale(ctx, name, replicas, by)
}

// requeueFailedBuilds forgets the failed builds that a stack needs, so that they are queued again.
func (s *clusterState) requeueFailedBuilds(ctx context.Context, stack *swarm.Stack) error {
	var update store.UpdateBuilds
	for _, wanted := range cmp.Or(stack, &swarm.Stack{}).Builds {
		if build, _ := s.store.View().Build(wanted.ID); build.State == swarm.BuildFailed {
			update.Drop = append(update.Drop, build.ID)
		}
	}
	if len(update.Drop) == 0 {
		return nil
	}
	return s.propose(ctx, store.Command{UpdateBuilds: &update})
}

func (s *clusterState) awaitView(ctx context.Context, done func(*store.View) bool) error {
	changes := s.store.Subscribe()
	defer changes.Close()
	for {
		_, changed := changes.Take()
		if done(s.store.View()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// LocalCluster describes the cluster, if `gitswarm up` created it.
func (m *Manager) LocalCluster(ctx context.Context) (control.LocalCluster, error) {
	view := m.store.View()
	local := control.LocalCluster{URLs: map[string][]string{}, Dirs: map[string]string{}}
	if err := requireLocal(view); err != nil {
		return local, err
	}
	cluster, _ := view.Cluster()
	for _, record := range view.Stacks() {
		local.Stacks = append(local.Stacks, string(record.Name))
		if record.Applied.Local() {
			local.Dirs[string(record.Name)] = record.Applied.Dir
		}
		stack, err := m.content(ctx, cmp.Or(record.Accepted.Content, record.Head.Content))
		if err != nil {
			return local, err
		}
		for _, service := range cmp.Or(stack, &swarm.Stack{}).Services {
			id := swarm.NewServiceID(record.Name, service.Name)
			endpoint, _ := view.Endpoint(id)
			local.URLs[string(id)] = localURLs(cluster.Settings.Routes(service.Routes), slices.Concat(endpoint.Ports, service.Task.HostPorts))
		}
	}
	keys := 0 // unlike volumes, they are lost with the cluster
	for _, keyspace := range view.Keyspaces() {
		keys += keyspace.KeyCount()
	}
	renamed := 0 // the next cluster would not find their files
	for _, name := range view.VolumeNames() {
		if name.Name != name.ID && !hostdir.IsVolume(name.ID) {
			renamed += len(view.CopiesOf(name.ID))
		}
	}
	backedUp := slices.DeleteFunc(view.Volumes(), func(v swarm.KeptVolume) bool { return !hasBackups(view, v.ID) })
	generated, err := m.countNeededValues(ctx, view)
	if err != nil {
		return local, err
	}
	for kind, n := range map[string]int{
		"generated variables": generated,
		"secrets":             len(view.Secrets()), "encryption keys": len(view.AgeKeys()), "backup targets": len(view.BackupTargets()),
		"key-value data": keys, "the names of renamed volumes": renamed, "volume backups": len(backedUp),
	} {
		if n > 0 {
			local.Stored = append(local.Stored, kind)
		}
	}
	slices.Sort(local.Stored)
	return local, nil
}

// portSchemes lists the well-known container ports that do not serve plain HTTP.
var portSchemes = map[uint16]string{
	22: "ssh", 25: "smtp", 443: "https", 1883: "mqtt", 3306: "mysql", 5432: "postgres", 5672: "amqp",
	6379: "redis", 8443: "https", 27017: "mongodb",
}

func localURLs(routes []swarm.Route, ports []swarm.Port) (urls []string) {
	for _, port := range ports {
		scheme := cmp.Or(portSchemes[port.Target], "http")
		if port.Protocol != swarm.TCP {
			scheme = string(port.Protocol)
		}
		if port.Published != 0 {
			urls = append(urls, scheme+"://"+net.JoinHostPort(cmp.Or(port.Address, "localhost"), strconv.Itoa(int(port.Published))))
		}
	}
	secure := map[string]bool{}
	for _, route := range routes {
		for _, host := range route.Rule.Hosts() {
			secure[host] = secure[host] || route.TLS
		}
		if route.Rule.AnyHost() && route.Plain {
			urls = append(urls, "http://localhost")
		}
	}
	for host, tls := range secure {
		if tls {
			urls = append(urls, "https://"+host)
		} else {
			urls = append(urls, "http://"+host)
		}
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

// replaceVariables stores the contents of a project's .env file. A nil map changes nothing.
func (m *Manager) replaceVariables(ctx context.Context, stack swarm.StackName, variables map[string]string, by string) error {
	if variables == nil {
		return nil
	}
	_, err := m.ChangeVariables(ctx, stack, control.VariablesRequest{Set: variables, Replace: true}, by)
	return err
}

// storeDotEnv stores the variables of a project's .env file, which is nil if there is none. Variables
// from `gitswarm var` stay; it returns a warning for each one that overrides the file.
func (m *Manager) storeDotEnv(ctx context.Context, stack swarm.StackName, file map[string]string, by string) (warnings []string, err error) {
	if _, err := m.ChangeVariables(ctx, stack, control.VariablesRequest{Set: file, DotEnv: true}, by); err != nil {
		return nil, err
	}
	stored, err := m.variableSet(ctx, m.store.View().Variables("", stack, false))
	for _, name := range stored.Overridden(file) {
		warnings = append(warnings, fmt.Sprintf("%s in .env is overridden by a stored variable; to use the file's value, run `gitswarm var rm %s %[1]s`", name, stack))
	}
	return warnings, err
}
