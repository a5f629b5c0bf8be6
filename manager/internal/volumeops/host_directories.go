package volumeops

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// AbandonDirectory gives up the files of a host directory, so that its services may start without them. It
// deletes nothing. node may be empty if only one has the directory. It returns that node.
func (c *Controller) AbandonDirectory(ctx context.Context, dir string, node swarm.NodeID, by string) (swarm.NodeID, error) {
	if err := c.claimAwaited(ctx, hostdir.Directory{Node: node, Path: path.Clean(dir)}); err != nil {
		return "", fmt.Errorf("abandon host directory %s: %w", dir, err)
	}
	view := c.store.View()
	claims := view.HostDirectories().Where(func(claim hostdir.Claim) bool {
		return claim.Path == path.Clean(dir) && (claim.Node == node || node == "" && !claim.Released)
	})
	var nodes []string
	for _, claim := range claims {
		nodes = append(nodes, state.Hostname(view, claim.Node))
	}
	slices.Sort(nodes)
	switch {
	case len(claims) == 0:
		return "", fmt.Errorf("abandon host directory %s: %w: no service has data there; `gitswarm status` names the path and node of one that is missing", dir, store.ErrNotFound)
	case slices.ContainsFunc(claims, func(claim hostdir.Claim) bool { return claim.Node != claims[0].Node }):
		return "", fmt.Errorf("abandon host directory %s: several nodes have it; add --node with one of %s", dir, strings.Join(slices.Compact(nodes), ", "))
	}
	if user, inUse := c.directoryUser(view, claims); inUse {
		return "", fmt.Errorf("abandon host directory %s: in use by %s on node %s; run `gitswarm stop %s` first", dir, user.ID, nodes[0], user.Service.Stack())
	}
	return claims[0].Node, c.state.Propose(ctx, store.Command{By: by, AbandonDirectory: new(claims[0].Directory())})
}

// claimAwaited records the claims of the replicas that wait for a directory which they have not used yet, so that
// it can be abandoned. Its files are expected on the node where they last ran.
func (c *Controller) claimAwaited(ctx context.Context, dir hostdir.Directory) error {
	view := c.store.View()
	if !state.IsLost(view, dir.Node) {
		return nil
	}
	for record := range view.EachStack() {
		var update hostdir.Update
		for _, task := range view.Tasks(record.Name) {
			if task.DataNode == "" || task.DataNode != dir.Node {
				continue
			}
			service, _ := c.state.ServiceOfTask(view, task)
			claim := hostdir.Claim{Node: dir.Node, Path: dir.Path, Service: task.Service, Slot: task.Slot, Since: task.Created}
			recorded := func(other hostdir.Claim) bool { return other.Key() == claim.Key() }
			if len(hostdir.Claims{claim}.To(hostdir.Data(&service)...)) > 0 && !slices.ContainsFunc(view.HostDirectoriesOf(record.Name), recorded) {
				update.Put = append(update.Put, claim)
			}
		}
		if update.Empty() {
			continue
		}
		decide := store.Decide{Decision: swarm.Decision{Stack: record.Name, Version: record.Version}, HostDirectories: update}
		if err := c.state.Propose(ctx, store.Command{Decide: &decide}); err != nil {
			return err
		}
	}
	return nil
}

// directoryUser returns a task that runs on the directory of the claims, unless another one waits for its files.
func (c *Controller) directoryUser(view *store.View, claims hostdir.Claims) (user swarm.Task, found bool) {
	dir := claims[0].Directory()
	if state.IsLost(view, dir.Node) {
		return user, false
	}
	for _, task := range view.TasksOn(dir.Node) {
		if !task.Status.State.Live() {
			continue
		}
		if task.Status.MissingDirectory != "" {
			return swarm.Task{}, false
		}
		if !hostdir.Runs(&task) || len(claims.Of(task.Service, task.Slot)) == 0 {
			continue
		}
		if service, _ := c.state.ServiceOfTask(view, task); len(claims.To(hostdir.Mounts(&service)...)) > 0 {
			user, found = task, true
		}
	}
	return user, found
}

// AdoptDirectory makes the files that a service once had in a host directory its data again, and abandons its current
// ones. It deletes nothing. stack may be empty if only one has its data at that path.
func (c *Controller) AdoptDirectory(ctx context.Context, dir hostdir.Directory, stack swarm.StackName, by string) (hostdir.Adoption, error) {
	dir.Path = path.Clean(dir.Path)
	adoption, err := c.planAdoption(ctx, c.store.View(), dir, stack)
	if err != nil {
		return adoption, fmt.Errorf("adopt host directory %s: %w", dir.Path, err)
	}
	return adoption, c.state.Propose(ctx, store.Command{By: by, AdoptDirectory: &adoption})
}

func (c *Controller) planAdoption(ctx context.Context, view *store.View, dir hostdir.Directory, stack swarm.StackName) (hostdir.Adoption, error) {
	adoption := hostdir.Adoption{Directory: dir}
	claims := view.HostDirectories().Where(func(claim hostdir.Claim) bool { return claim.Path == dir.Path })
	if !slices.ContainsFunc(claims, func(claim hostdir.Claim) bool { return claim.Node == dir.Node }) {
		return adoption, fmt.Errorf("%w: no service has had data there on %s", store.ErrNotFound, state.Hostname(view, dir.Node))
	}
	if state.IsLost(view, dir.Node) {
		return adoption, fmt.Errorf("node %s is down; bring it back first", state.Hostname(view, dir.Node))
	}
	writers, err := c.writersOf(ctx, view, dir.Path)
	if err != nil {
		return adoption, err
	}
	for _, id := range slices.Sorted(maps.Keys(writers)) {
		if stack != "" && id.Stack() != stack {
			continue
		}
		if len(adoption.Services) > 0 && adoption.Services[0].Stack() != id.Stack() {
			return adoption, fmt.Errorf("both %s and %s have their data at that path; choose one with --stack", adoption.Services[0].Stack(), id.Stack())
		}
		adoption.Services = append(adoption.Services, id)
		isForeign := func(claim hostdir.Claim) bool {
			return claim.Service.Stack() != id.Stack() && writers[claim.Service] != nil
		}
		if home, _ := claims.Home(id, 1, writers[id], isForeign); home.Node != "" && home.Node != dir.Node && !home.Released {
			adoption.Replaces = append(adoption.Replaces, home.Node)
		}
	}
	if len(adoption.Services) == 0 {
		return adoption, fmt.Errorf("%w: no deployed service has its data at that path", store.ErrNotFound)
	}
	stack = adoption.Services[0].Stack()
	for _, task := range view.Tasks(stack) {
		runsElsewhere := hostdir.Runs(&task) && task.Node != dir.Node && !state.IsLost(view, task.Node)
		if runsElsewhere && slices.Contains(adoption.Services, task.Service) {
			return adoption, fmt.Errorf("%s runs on other files on node %s; run `gitswarm stop %s` first", task.ID, state.Hostname(view, task.Node), stack)
		}
	}
	adoption.Replaces = slices.Compact(slices.Sorted(slices.Values(adoption.Replaces)))
	return adoption, nil
}

// writersOf returns the services that have a data directory at a path, in their stack's healthy or accepted revision.
func (c *Controller) writersOf(ctx context.Context, view *store.View, dir string) (map[swarm.ServiceID]*swarm.Service, error) {
	writers := make(map[swarm.ServiceID]*swarm.Service)
	for record := range view.EachStack() {
		for _, digest := range []swarm.Digest{record.Healthy.Content, record.Accepted.Content} {
			if digest == "" || record.Removing {
				continue
			}
			content, err := c.state.Content(ctx, digest)
			if err != nil {
				return nil, fmt.Errorf("read stack %s: %w", record.Name, err)
			}
			for _, service := range content.Services {
				if slices.ContainsFunc(hostdir.Data(&service), func(m swarm.Mount) bool { return hostdir.Path(m) == dir }) {
					writers[swarm.NewServiceID(record.Name, service.Name)] = &service
				}
			}
		}
	}
	return writers, nil
}
