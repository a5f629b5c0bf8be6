package volumeops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/standby"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// RunStandby runs the standby controller for one leader term.
func (c *Controller) RunStandby(ctx context.Context) error {
	if c.agents.Standby == nil {
		return nil
	}
	controller := standby.New(c.StandbyConfig())
	c.standby.Store(controller)
	defer c.standby.CompareAndSwap(controller, nil)
	return controller.Run(ctx)
}

// StandbyConfig returns the configuration of the standby controller, or of a simulation of it.
func (c *Controller) StandbyConfig() standby.Config {
	return standby.Config{
		Store: c.store, Agents: c.agents.Standby, Content: c.state.Content, Log: c.log,
		Users: c.state.MountedOn, Writes: c.writesTo, Spec: c.state.SpecOf, Unsuited: c.unsuitedFor, Pull: c.PullImage,
	}
}

// writesTo reports whether a task mounts any of the volumes for writing. A live task whose spec
// cannot be read counts as a writer.
func (c *Controller) writesTo(view *store.View, task swarm.Task, ids []swarm.VolumeID) bool {
	service, found := c.state.ServiceOfTask(view, task)
	if !found {
		var err error
		if service.Task, err = c.state.SpecOf(context.Background(), task); err != nil {
			return task.Status.State.Live()
		}
	}
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountVolume && !m.ReadOnly && slices.Contains(ids, swarm.NewVolumeID(task.ID.VolumeStack(task.Service), m.Source))
	})
}

// unsuitedFor explains why the services of a group of volumes could not run on a node, or returns
// "". Services that are stopped now count too.
func (c *Controller) unsuitedFor(ctx context.Context, view *store.View, g standby.Group, node swarm.NodeID) (string, error) {
	var tasks []swarm.Task
	for _, service := range g.Services {
		tasks = append(tasks, firstReplica(service.Stack, service.Service))
	}
	return c.state.Placer.Unsuited(view, tasks, g.IDs(), node, c.state.Viewer(ctx, view))
}

// firstReplica returns a task that stands in for a service when the scheduler is asked about a node.
func firstReplica(stack swarm.StackName, service swarm.Service) swarm.Task {
	id := swarm.NewServiceID(stack, service.Name)
	return swarm.Task{ID: swarm.TaskID(id), Service: id, Slot: 1, Spec: service.Spec}
}

// standbyOf returns the controller and the record of the volume that a request refers to.
func (c *Controller) standbyOf(id swarm.VolumeID, node swarm.NodeID) (*standby.Controller, swarm.KeptVolume, error) {
	if !c.store.Speaks(swarm.RecoveryLevel) {
		return nil, swarm.KeptVolume{}, errors.New("some managers run an older build; run `gitswarm cluster upgrade`")
	}
	controller := c.standby.Load()
	if controller == nil {
		return nil, swarm.KeptVolume{}, errors.New("this manager is not the leader yet; try again")
	}
	volume, err := volumeOn(c.store.View(), id, node)
	if err == nil && !volume.Current() {
		err = errors.New("this is the old copy from before a move; see `gitswarm volume ls`")
	}
	return controller, volume, err
}

// SyncVolume updates a volume's standby copy now, and returns the copy's new state.
func (c *Controller) SyncVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID) (swarm.StandbyCopy, error) {
	controller, volume, err := c.standbyOf(id, node)
	if err == nil && c.store.View().HoldOn(volume).Relocates() {
		err = checkNotHeld(c.store.View(), volume)
	}
	if err == nil {
		err = controller.SyncNow(ctx, volume)
	}
	if err == nil {
		volume, err = volumeOn(c.store.View(), id, volume.Node)
	}
	if err != nil {
		return swarm.StandbyCopy{}, fmt.Errorf("sync volume %s: %w", c.store.View().VolumeName(id).Shown(), err)
	}
	return volume.Standby, nil
}

// FailOverVolume starts a volume's services on the node with its standby copy. It returns once that
// has begun; the volume's record shows the progress.
func (c *Controller) FailOverVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, options control.FailoverOptions, by string) (control.FailoverPlan, error) {
	plan, err := c.failOver(ctx, id, node, options, by)
	if err != nil {
		return plan, fmt.Errorf("fail over volume %s: %w", c.store.View().VolumeName(id).Shown(), err)
	}
	return plan, nil
}

func (c *Controller) failOver(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, options control.FailoverOptions, by string) (none control.FailoverPlan, err error) {
	controller, volume, err := c.standbyOf(id, node)
	if err != nil {
		return none, err
	}
	view := c.store.View()
	held := view.HoldOn(volume).Operation
	if held == ownership.Move {
		return none, checkNotHeld(view, volume)
	}
	group, err := controller.GroupOf(ctx, volume)
	if err != nil {
		return none, err
	}
	plan, err := controller.Plan(ctx, group)
	switch {
	case err != nil && plan.Switchover && checkIdle(view, volume) != nil:
		return none, err
	case err != nil && plan.Switchover:
		return none, fmt.Errorf("%w; to move it to a node of your choice, run `gitswarm volume move %s NODE`", err, view.VolumeName(id).Shown())
	case err != nil:
		return none, fmt.Errorf("%w; run `gitswarm status` to see the other ways to recover it", err)
	case options.Lossless && !plan.Lossless():
		return none, fmt.Errorf("its data on %s has become unavailable, so writes would be lost; run the command again to see which", state.Hostname(view, volume.Node))
	case plan.Switchover && options.DryRun:
		_, _, err = c.checkMove(ctx, view, volume, 0, plan.To)
	case plan.Switchover:
		_, err = c.beginMove(ctx, id, 0, volume.Node, plan.To, by)
	case !options.DryRun && held != ownership.Failover: // otherwise the request joins the one in progress
		err = controller.Begin(ctx, group, plan, operator(by))
	}
	return c.describeFailover(view, group, plan), err
}

func (c *Controller) describeFailover(view *store.View, g standby.Group, plan standby.Plan) control.FailoverPlan {
	described := control.FailoverPlan{
		Volumes: shownNames(view, g.IDs()), From: string(g.Node), To: string(plan.To), Switchover: plan.Switchover, Taken: plan.Taken, Warnings: plan.Risks,
		Lossless: plan.Lossless(),
	}
	names, from, to := strings.Join(described.Volumes, " and "), state.Hostname(view, g.Node), state.Hostname(view, plan.To)
	if plan.Switchover {
		described.Text = fmt.Sprintf("%s is up, so no data is lost: the services of %s stop briefly and start on %s.", from, names, to)
		return described
	}
	if plan.Outside != "" {
		described.Text = fmt.Sprintf("The services of %s start on %s WITHOUT their data in %s, which is only on %s.", names, to, plan.Outside, from)
		return described
	}
	if plan.Complete {
		described.Text = fmt.Sprintf("The services of %s start on %s, from the standby copy.\n"+
			"The copy is complete: it was taken after they had stopped on %s.", names, to, from)
		if plan.Lossless() {
			described.Text += " No writes are lost."
		}
		return described
	}
	described.Text = fmt.Sprintf("The services of %s start on %s, from the standby copy of %s (%s ago).\nWrites after that time are LOST",
		names, to, plan.Taken.Format("2006-01-02 15:04:05 UTC"), status.Ago(c.store.Now().Sub(plan.Taken)))
	switch node, known := view.Node(g.Node); {
	case !known:
		described.Text += "."
	case node.State == swarm.NodeDown:
		described.Text += fmt.Sprintf("; %s went down %s after the copy was taken.\nIf %[1]s returns, it sets its data aside and keeps it for one day.",
			from, status.Ago(node.Since.Sub(plan.Taken)))
	default:
		described.Text += ".\n" + from + " sets its remaining files aside and keeps them for one day."
	}
	return described
}

func shownNames(view *store.View, ids []swarm.VolumeID) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = view.VolumeName(id).Shown()
	}
	return names
}

// RemoveCopy deletes a copy of a volume that has no record of its own: a standby copy, or files that
// a node reports. It returns a description of what it deleted, or "" if the node has neither.
func (c *Controller) RemoveCopy(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) (string, error) {
	view := c.store.View()
	kept, _ := placement.VolumesNamed(view, id)
	record, _ := view.Node(node)
	_, stray := record.Description.Volumes.Find(id)
	owner := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Standby.Node == node })
	unavailable := func(v swarm.KeptVolume) bool {
		return v.Fault != "" || view.HoldOn(v).Relocates() || state.IsLost(view, v.Node)
	}
	var what string
	var err error
	switch {
	case !stray && owner < 0:
		return "", nil
	case slices.ContainsFunc(kept, unavailable):
		err = errors.New("the volume is moving or unavailable, so this copy may be needed; see `gitswarm status`")
	case stray:
		what, err = "the unused files", c.removeStray(ctx, view, id, node, len(kept) > 0, by)
	default:
		what, err = "the standby copy", c.removeStandby(ctx, kept[owner], by)
	}
	if err != nil {
		return "", fmt.Errorf("remove volume %s from %s: %w", view.VolumeName(id).Shown(), state.Hostname(view, node), err)
	}
	return what, nil
}

func (c *Controller) removeStray(ctx context.Context, view *store.View, id swarm.VolumeID, node swarm.NodeID, elsewhere bool, by string) error {
	if references := c.state.References(ctx, view).To(id); !elsewhere && len(references) > 0 { // a stack would start on these files
		return references[0].Err()
	}
	record, _ := view.Node(node)
	disk, _ := record.Description.Volumes.Find(id)
	if abandon := c.abandonment(view, swarm.KeptVolume{ID: id, Node: node, Slots: disk.Slots}); abandon != nil && !elsewhere {
		if err := c.state.Propose(ctx, store.Command{By: by, Abandon: abandon}); err != nil {
			return err
		}
	}
	return c.state.Propose(ctx, store.Command{By: by, UpdateStandby: &store.UpdateStandby{Node: node, Volumes: []swarm.VolumeID{id}, Discard: &store.DiscardFiles{Aside: true}}})
}

// removeStandby forgets a volume's standby copy and deletes it. A node that is down deletes it when
// it returns.
func (c *Controller) removeStandby(ctx context.Context, volume swarm.KeptVolume, by string) error {
	ids := []swarm.VolumeID{volume.ID}
	if c.agents.Standby != nil && !state.IsLost(c.store.View(), volume.Standby.Node) {
		if err := c.agents.Standby.RemoveStandby(ctx, volume.Standby.Node, ids); err != nil {
			return err
		}
	}
	update := store.UpdateStandby{Node: volume.Node, Volumes: ids, Copies: []swarm.StandbyCopy{{Policy: volume.Standby.Policy}}}
	return c.state.Propose(ctx, store.Command{By: by, UpdateStandby: &update})
}
