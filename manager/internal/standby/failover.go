package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/internal/leases"
	"github.com/gitswarm/gitswarm/manager/internal/revive"
	"github.com/gitswarm/gitswarm/manager/internal/unprotected"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	failoverTimeout = 2 * time.Minute // for retries of one failover
	failoverRetry   = 250 * time.Millisecond
)

// Plan describes what a failover of a group would do now.
type Plan struct {
	To         swarm.NodeID
	Taken      time.Time // writes after this time are lost, unless Switchover or Complete is set
	Complete   bool      // the copy was taken after the writers had stopped
	Switchover bool      // the volumes are intact and their node is up, so they move without loss
	Risks      []string  // each prevents an automatic failover; a user may accept them
	Outside    string    // path of a service's main data, if the copy lacks it
}

// Lossless reports whether the failover is known to keep every write.
func (p Plan) Lossless() bool { return p.Switchover || p.Complete && len(p.Risks) == 0 }

// Plan returns what a failover of a group would do, or an error if there can be none.
func (c *Controller) Plan(ctx context.Context, g Group) (plan Plan, err error) {
	view := c.Store.View()
	plan = Plan{To: g.standby().Node, Taken: g.taken(), Switchover: !isLost(view, g.Node) && !g.faulty()}
	if err := checkCopy(view, g); err != nil {
		return plan, finalError{err}
	}
	if plan.Switchover {
		return plan, nil
	}
	if plan.Taken, err = c.verifyCopies(ctx, g); err != nil {
		return plan, err
	}
	plan.Complete = c.complete(view, g) && !plan.Taken.Before(g.taken())
	for _, v := range g.Volumes {
		plan.Risks = append(plan.Risks, dataRisks(view, v)...)
	}
	if service, path := g.dataOutside(view); path != "" {
		plan.Outside = path
		plan.Risks = append(plan.Risks, fmt.Sprintf("ALL data of %s in %s would be lost, because it is outside the volume and not in the copy", service, path))
	}
	for _, task := range c.unfenced(ctx, view, g) {
		plan.Risks = append(plan.Risks, fmt.Sprintf("%s/%s holds no lease, so it may still be running on %s and accepting writes",
			task.Service.Stack(), swarm.SlotName(task.Service.Name(), task.Slot), hostname(view, g.Node)))
	}
	node, _ := view.Node(plan.To)
	reason, err := c.unsuitable(ctx, view, g, node)
	if reason != "" {
		plan.Risks = append(plan.Risks, reason)
	}
	plan.Risks = slices.Compact(plan.Risks)
	return plan, err
}

// standbyIn returns the standby copy of v from the list of its volume's copies.
func standbyIn(list copies.List, v swarm.KeptVolume) (copies.Copy, bool) {
	return list.Where(func(c copies.Copy) bool { return c.FailsOver() && c.Record.Node == v.Node }).Newest()
}

// dataRisks returns the reasons why the standby copy of a volume may not be the right data to continue with.
func dataRisks(view *store.View, v swarm.KeptVolume) (risks []string) {
	name, list := view.VolumeName(v.ID).Shown(), copies.Of(v.ID, view.DataState(v.ID))
	standby, _ := standbyIn(list, v)
	if standby.Defect == copies.Outdated {
		risks = append(risks, "the copy was taken before volume "+name+" was restored or replaced, so it has the earlier data")
	}
	if hasUnrecordedSuccessor(view, v) {
		risks = append(risks, "volume "+name+" was moved or restored after the cluster backup, "+
			"so its service may still be running on another node and accepting writes")
	}
	// The standby node's own files are the copy itself, which an abandoned failover has promoted.
	elsewhere := func(c copies.Copy) bool { return c.Node != standby.Node }
	if found, ok := list.NewerThan(standby).OfKind(copies.Found).Usable().Where(elsewhere).Newest(); ok {
		risks = append(risks, hostname(view, found.Node)+" has the files of volume "+name+", which are newer than the copy")
	}
	return risks
}

// dataOutside returns a service whose main data is in none of the group's volumes, and the path of that data.
func (g Group) dataOutside(view *store.View) (swarm.ServiceID, string) {
	for _, service := range g.Services {
		data := unprotected.Data(view.Tasks(service.Stack), service.ID(), g.Node)
		if data.Path != "" {
			return service.ID(), data.Path
		}
	}
	return "", ""
}

// hasUnrecordedSuccessor reports whether the disks show a later generation of a volume than its
// record, as they can after a cluster restore. No task record names that generation's writer.
func hasUnrecordedSuccessor(view *store.View, v swarm.KeptVolume) bool {
	node, _ := view.Node(v.Node)
	disk, _ := node.Description.Volumes.Find(v.ID)
	return v.Fault == swarm.VolumeStale && disk.MovedTo != "" || v.Standby.Stamp.Supersedes(v.Stamp)
}

// checkCopy returns an error if the group has no copy that could replace it now.
func checkCopy(view *store.View, g Group) error {
	to := g.standby().Node
	node, known := view.Node(to)
	if to != "" && !known {
		return errors.New("the node with the standby copy has left the cluster")
	}
	for _, v := range g.Volumes {
		if standby, ok := standbyIn(copies.Of(v.ID, view.DataState(v.ID)), v); !ok || standby.Node != to {
			return fmt.Errorf("volume %s has no complete standby copy", view.VolumeName(v.ID).Shown())
		}
	}
	if restore, found := g.restoring(view); found {
		return fmt.Errorf("volume %s is being restored", view.VolumeName(restore.Volume).Shown())
	}
	if reason := cannotHold(view, g, node); reason != "" {
		return errors.New("the standby copy is unavailable: " + reason)
	}
	return nil
}

// unfenced returns the tasks on a lost node that may write to the group even after the node's lease
// has expired. A removed node that is cut off still runs the tasks that were recorded as lost.
func (c *Controller) unfenced(ctx context.Context, view *store.View, g Group) []swarm.Task {
	if !isLost(view, g.Node) {
		return nil
	}
	return slices.DeleteFunc(view.TasksOn(g.Node), func(task swarm.Task) bool {
		if !task.Status.State.Live() && task.Status.State != swarm.TaskLost || task.ForRestore() {
			return true
		}
		spec, err := c.Spec(ctx, task)
		writes := func(m swarm.Mount) bool {
			return m.Kind == swarm.MountVolume && !m.ReadOnly && slices.Contains(g.IDs(), swarm.NewVolumeID(task.Service.Stack(), m.Source))
		}
		return err == nil && (spec.Leased || !slices.ContainsFunc(spec.Mounts, writes))
	})
}

// Begin starts a failover of a group whose own data is unavailable. The argument by names the user,
// and is empty for an automatic failover.
func (c *Controller) Begin(ctx context.Context, g Group, plan Plan, by string) error {
	_, err := c.Store.Propose(ctx, store.Command{By: by, UpdateStandby: &store.UpdateStandby{Node: g.Node, Volumes: g.IDs(), Begin: plan.To}})
	return err
}

// refusal identifies a situation in which an automatic failover would lose too much.
type refusal struct {
	taken, down time.Time
	limit       time.Duration
}

func refusalFor(view *store.View, g Group) refusal {
	node, _ := view.Node(g.Node)
	return refusal{g.taken(), node.Since, g.Policy.MaxDataLoss}
}

// decide starts an automatic failover, or records why there is none.
func (c *Controller) decide(ctx context.Context, g Group, m *memory) error {
	view := c.Store.View()
	if m.refused == refusalFor(view, g) {
		return nil
	}
	if !g.wantsToRun(view) {
		return c.record(ctx, g, func(_ swarm.KeptVolume, s *swarm.StandbyCopy) { s.Waiting = notWanted })
	}
	plan, err := c.Plan(ctx, g)
	if err != nil && !isFinal(err) && m.unanswered < maxFailures { // the node may be looking for the new leader
		m.unanswered++
		return nil
	}
	if err == nil {
		m.unanswered = 0
	}
	reason := ""
	switch node, _ := view.Node(g.Node); {
	case err != nil:
		reason = describe(view, err)
	case plan.Switchover:
		return nil // the node is back
	case node.Availability == swarm.NodeDrained:
		reason = hostname(view, g.Node) + " was drained, so it is probably down for maintenance"
	case node.AwaitsVolumeReport():
		reason = hostname(view, g.Node) + " has not connected since the cluster was restored"
	case !plan.Complete && node.Since.Sub(plan.Taken) > g.Policy.MaxDataLoss:
		reason = tooMuchLoss(node.Since.Sub(plan.Taken), g.Policy)
	case len(plan.Risks) > 0:
		reason = status.FirstFew(plan.Risks)
	default:
		return c.Begin(ctx, g, plan, "")
	}
	return c.record(ctx, g, func(_ swarm.KeptVolume, s *swarm.StandbyCopy) { s.Waiting = reason })
}

func tooMuchLoss(loss time.Duration, policy swarm.StandbyPolicy) string {
	return fmt.Sprintf("%s of writes could be lost, and max_data_loss is %s", (loss + time.Second - 1).Truncate(time.Second), policy.MaxDataLoss)
}

// A finalError ends a failover without another attempt.
type finalError struct{ error }

func isFinal(err error) bool {
	_, final := errors.AsType[finalError](err)
	return final || failureOf(err) == swarm.SyncNoCopy
}

// failOver carries out the failover in progress, or abandons it. Every step can be repeated, so a new
// leader starts from the top.
func (c *Controller) failOver(ctx context.Context, g Group, m *memory) error {
	g.Volumes = slices.DeleteFunc(slices.Clone(g.Volumes), func(v swarm.KeptVolume) bool { return !v.FailingOver() })
	for deadline := time.Now().Add(failoverTimeout); ; {
		err := c.tryFailOver(ctx, g, m)
		if errors.Is(err, leases.ErrNodeBack) {
			err = finalError{errNodeBack(c.Store.View(), g)}
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		if isFinal(err) || time.Now().After(deadline) {
			return c.propose(ctx, store.UpdateStandby{Node: g.Node, Volumes: g.IDs(), Abandon: describe(c.Store.View(), err)})
		}
		if err := sleep.For(ctx, failoverRetry); err != nil {
			return err
		}
	}
}

func errNodeBack(view *store.View, g Group) error {
	return errors.New(hostname(view, g.Node) + " is back, with all of the data")
}

func (c *Controller) tryFailOver(ctx context.Context, g Group, m *memory) error {
	view := c.Store.View()
	if err := checkFailover(view, g); err != nil {
		return err
	}
	if isLost(view, g.Node) {
		return c.Agents.Fence(ctx, g.Node, func(lastWrite time.Time, term uint64) error {
			return c.promote(ctx, g, m, c.Store.Now().Add(-time.Since(lastWrite)), term) // in the cluster's time
		})
	}
	if users := c.Users(view, g.Node, g.IDs()); len(users) > 0 { // none can start while the failover is in progress
		return errors.Join(fmt.Errorf("%s is still running on %s", users[0].ID, hostname(view, g.Node)), disruption.StopTasks(ctx, c.Store, users, stopReason))
	}
	return c.promote(ctx, g, m, c.Store.Now(), 0)
}

const stopReason = "volume failed over"

// checkFailover returns an error if the failover in progress cannot complete now.
func checkFailover(view *store.View, g Group) error {
	to := g.standby().Node
	if !isLost(view, g.Node) && !g.faulty() {
		return finalError{errNodeBack(view, g)}
	}
	if g.standby().Promotion.By == "" && !g.wantsToRun(view) {
		return finalError{errors.New(notWanted)}
	}
	if err := checkCopy(view, g); err != nil {
		if node, _ := view.Node(to); node.State == swarm.NodeUnknown {
			return err
		}
		return finalError{err}
	}
	for _, id := range g.IDs() {
		if _, recorded := volumeOn(view, id, to); recorded { // the node would remove the promoted files
			return fmt.Errorf("%s has not removed its old files of volume %s", hostname(view, to), view.VolumeName(id).Shown())
		}
	}
	return nil
}

// promote makes the copies the volumes. The old node cannot write after lastWrite, except with
// tasks that hold no lease.
func (c *Controller) promote(ctx context.Context, g Group, m *memory, lastWrite time.Time, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	view, standby := c.Store.View(), g.standby()
	if err := checkFailover(view, g); err != nil {
		return err
	}
	taken, err := c.verifyCopies(ctx, g)
	if err != nil {
		return err
	}
	unfenced, automatic := len(c.unfenced(ctx, view, g)) > 0, standby.Promotion.By == ""
	if unfenced && automatic {
		return finalError{errors.New("a task that writes to the volume holds no lease")}
	}
	node, known := view.Node(g.Node)
	if unfenced || !known && g.Policy.MaxDataLoss == 0 { // nothing says when the writes ended
		lastWrite = c.Store.Now()
	}
	loss := max(later(lastWrite, node.Since).Sub(taken), 0)
	if !unfenced && c.complete(view, g) && !taken.Before(g.taken()) {
		loss = 0
	}
	_, outside := g.dataOutside(view)
	if outside != "" {
		loss = max(loss, c.Store.Now().Sub(g.Volumes[0].Created))
	}
	if automatic && loss > g.Policy.MaxDataLoss {
		m.refused = refusalFor(view, g)
		return finalError{errors.New(tooMuchLoss(loss, g.Policy))}
	}
	if _, err := c.Agents.PromoteStandby(ctx, standby.Node, g.IDs(), taken); err != nil {
		return err
	}

	complete := store.CompleteFailover{Loss: loss, Outside: outside}
	for _, task := range c.Users(view, g.Node, g.IDs()) {
		complete.Desire = append(complete.Desire, swarm.Desire{Task: task.ID, Desired: swarm.DesiredStop, Excused: stopReason})
	}
	for _, service := range g.Services {
		complete.Desire = append(complete.Desire, revive.Desires(view.Tasks(service.Stack), service.ID(), stopReason)...)
	}
	_, err = c.Store.Propose(ctx, store.Command{Term: term, UpdateStandby: &store.UpdateStandby{Node: g.Node, Volumes: g.IDs(), Complete: &complete}})
	return err
}

// verifyCopies returns the time up to which the copies on the standby node's disk have every write.
// That can differ from the records, for example if the last sync was not recorded.
func (c *Controller) verifyCopies(ctx context.Context, g Group) (taken time.Time, err error) {
	to := g.standby().Node
	disks, err := c.inspect(ctx, to, g.IDs())
	if err != nil {
		return taken, err
	}
	for i, v := range g.Volumes {
		at := slices.IndexFunc(disks, func(found swarm.StandbyInfo) bool { return found.Volume == v.ID })
		usable := at >= 0 && !disks[at].Taken.IsZero() && disks[at].Stamp.UID == v.Standby.Stamp.UID
		if usable && disks[at].Promoted { // by an earlier attempt, whose files may have been removed since
			size, _, err := c.Agents.MeasureVolume(ctx, to, v.ID)
			if err != nil {
				return taken, err
			}
			usable = size > 0
		}
		if !usable {
			return taken, finalError{fmt.Errorf("%s no longer has the standby copy of volume %s", hostname(c.Store.View(), to), c.Store.View().VolumeName(v.ID).Shown())}
		}
		if i == 0 || disks[at].Taken.Before(taken) {
			taken = disks[at].Taken
		}
	}
	return taken, nil
}
