// Package recovery decides what happens to each volume after a whole cluster was restored from a
// backup target, and when that recovery is over. It is pure: package site supplies the state and
// starts the restores.
package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// DefaultWaitForNodes is how long old workers may take to reconnect before volumes are restored. A worker looks
// for a manager at a new address only after a minute without one.
const DefaultWaitForNodes = 90 * time.Second

const (
	maxRunning     = 4 // concurrent restores; a new site often has a single node at first
	maxFailures    = 3 // of a volume's restores, before it is left to an operator
	restoreBackoff = 10 * time.Second
	// refusalGrace is how long a restore may be refused before that is reported as a failure. An
	// operation that was running when the state was backed up has to be aborted first.
	refusalGrace = 30 * time.Second
)

// State is the progress of one volume.
type State string

// The states of a volume.
const (
	Pending   State = "pending" // its restore starts shortly
	Restoring State = "restoring"
	Restored  State = "restored"
	Resolved  State = "resolved" // without a restore: its node returned, or an operator decided
	Waiting   State = "waiting"  // for a node, a commit or an operator
	Failed    State = "failed"
)

// Progress is the state of a recovery.
type Progress struct {
	Target    string       `json:"target"`
	Began     time.Time    `json:"began"`
	State     time.Time    `json:"state" doc:"when the restored state was backed up"`
	Rehearsal bool         `json:"rehearsal,omitempty"`
	Settled   bool         `json:"settled" doc:"nothing more happens without a new node, a commit or an operator"`
	Listing   bool         `json:"listing,omitempty" doc:"newer backups are still being imported"`
	Problems  []string     `json:"problems,omitempty" doc:"why the backups on a target cannot be listed"`
	Warnings  []string     `json:"warnings,omitempty"`
	Volumes   []LostVolume `json:"volumes"`
	Unplaced  []Unplaced   `json:"unplaced,omitempty"`
	LostNodes []string     `json:"lostNodes,omitempty" doc:"IDs of the nodes that have not reconnected"`

	Services []LostService `json:"services,omitempty" doc:"those that should run and do not serve"`
	Stopped  []string      `json:"stopped,omitempty" doc:"stacks that stay stopped"`
}

// LostVolume is the progress of one lost volume.
type LostVolume struct {
	Volume string    `json:"volume"`
	State  State     `json:"state" enum:"pending,restoring,restored,resolved,waiting,failed"`
	Backup string    `json:"backup,omitempty"`
	Taken  time.Time `json:"taken,omitzero" doc:"when the backup began"`
	Detail string    `json:"detail,omitempty"`
	Remedy string    `json:"remedy,omitempty"`

	Replicas string `json:"replicas,omitempty" doc:"set if the volume is listed once for each replica or copy, such as 2 or 1-3"`
}

// Name returns the volume's name, with the replicas if it is listed more than once.
func (v LostVolume) Name() string {
	if v.Replicas == "" {
		return v.Volume
	}
	return v.Volume + " of " + volumeslots.Describe(swarm.SlotSet(v.Replicas))
}

// Unplaced is a service whose placement constraints no available node meets.
type Unplaced struct {
	Service     string   `json:"service"`
	Constraints []string `json:"constraints"`
}

// Facts is what the cluster knows about one lost volume.
type Facts struct {
	ID       swarm.VolumeID
	Name     swarm.VolumeID            // optional; differs from ID after a rename
	Records  []swarm.KeptVolume        // the current ones
	Former   []swarm.KeptVolume        // the released ones, and those left by a move
	Backups  []swarm.Backup            // oldest first
	Windows  []continuous.Window       // oldest first
	Restores []swarm.Restore           // oldest first
	Mounted  bool                      // by a service
	PerNode  bool                      // by a global service
	Wanted   swarm.SlotSet             // the replicas that its services have
	BySlot   bool                      // each replica has its own directory
	Refusals map[swarm.SlotSet]Refusal // by the Slots of the backup in Plan.Start
	Image    Image                     // of the service that the restore runs
	Done     bool                      // it has left StateBackup.Recovering

	slots swarm.SlotSet // set if the facts are about only these replicas; see parts
}

func (v Facts) shown() string { return cmp.Or(v.Name, v.ID).Shown() }

// Refusal is the reason why a restore did not start. The zero value means that none was refused.
type Refusal struct {
	Since  time.Time
	Text   string
	NoNode bool
}

// Input is the state of the cluster.
type Input struct {
	Cluster  swarm.Cluster
	Now      time.Time
	Recovery swarm.SiteRecovery
	Nodes    []swarm.Node
	Targets  []swarm.BackupTarget
	Volumes  []Facts
}

// Plan is the next step of a recovery.
type Plan struct {
	Volumes  []LostVolume
	Start    []swarm.Backup   // backups that can be restored now, one per volume at a time; Slots are the replicas to restore
	Capacity int              // how many of those restores may start
	Lost     []swarm.VolumeID // the new value of StateBackup.Recovering
}

// Decide returns the state of each volume and the restores to start.
func Decide(in Input) Plan {
	var plan Plan
	running := 0
	for _, whole := range in.Volumes {
		busy := slices.ContainsFunc(whole.Restores, func(r swarm.Restore) bool { return !r.Staging.Drill && !r.Phase.Ended() })
		for _, v := range in.parts(whole) {
			progress, start := in.decide(v)
			if busy && v.slots != "" && start.ID != "" {
				progress, start = v.using(start.ID, LostVolume{State: Pending, Detail: "waiting for the restore of another replica"}), swarm.Backup{}
			}
			progress.Volume, progress.Replicas = v.shown(), string(v.slots)
			plan.Volumes = append(plan.Volumes, progress)
			if progress.State == Restoring {
				running++
			}
			if progress.State != Restored && progress.State != Resolved && !slices.Contains(plan.Lost, v.ID) {
				plan.Lost = append(plan.Lost, v.ID)
			}
			if start.ID != "" {
				plan.Start = append(plan.Start, start)
			}
		}
	}
	plan.Capacity = max(maxRunning-running, 0)
	return plan
}

func (in Input) decide(v Facts) (progress LostVolume, start swarm.Backup) {
	attempts := slices.DeleteFunc(slices.Clone(v.Restores), func(r swarm.Restore) bool {
		return r.Staging.Drill || r.Staging.Began.Before(in.Recovery.Began)
	})
	var last swarm.Restore
	if len(attempts) > 0 {
		last = attempts[len(attempts)-1]
	}
	switch {
	case last.ID != "" && !last.Phase.Ended():
		return v.using(cmp.Or(last.Staging.Window, last.Backup), LostVolume{State: Restoring, Detail: last.Phase.Describe()}), start
	case last.Phase == swarm.RestoreDone:
		return v.using(cmp.Or(last.Staging.Window, last.Backup), LostVolume{State: Restored, Detail: last.Staging.Warning}), start
	case v.PerNode && in.newestBackup(v).ID == "" && len(in.Recovery.Unlisted) == 0:
		return LostVolume{State: Resolved, Detail: "starts empty on each new node: its service is global, and it has no off-site backup"}, start
	case !v.Mounted && len(v.Records) > 0 && !v.Records[0].Created.After(in.Recovery.State): // a newer one waits for its stack
		return LostVolume{State: Resolved, Detail: "not restored, because no service mounts it; its backups are kept"}, start
	case v.Done || len(v.Records) == 0:
		return LostVolume{State: Resolved, Detail: "no longer needs a restore"}, start
	}
	if at := slices.IndexFunc(v.Records, in.intact); at >= 0 {
		return LostVolume{State: Resolved, Detail: "its data is on " + in.hostname(v.Records[at].Node)}, start
	}
	backup := in.newestBackup(v)
	if waiting, waits := in.obstacle(v, backup); waits {
		return waiting, start
	}
	progress, due := in.attempt(v, attempts)
	if due {
		start = backup
		start.Slots = v.slots
	}
	return v.using(backup.ID, progress), start
}

// obstacle reports whether a volume cannot or must not be restored automatically.
func (in Input) obstacle(v Facts, backup swarm.Backup) (LostVolume, bool) {
	name := v.shown()
	unlisted := slices.IndexFunc(in.Recovery.Unlisted, v.uses)
	onNodes := in.copiesOf(v).Where(func(c copies.Copy) bool { return in.ready(c.Node) })
	found, hasFound := onNodes.OfKind(copies.Found).Where(func(c copies.Copy) bool {
		ofRival := c.Stamp.Supersedes(v.Records[0].Stamp) && !in.Cluster.Continues(c.Stamp)
		return c.Stamp.UID != "" && !v.Records[0].Stamp.Supersedes(c.Stamp) && !ofRival && c.Node != v.Records[0].Node
	}).Newest()
	standby, hasStandby := onNodes.OfKind(copies.Standby).Newest()
	moved, _ := onNodes.OfKind(copies.Moved).Newest()
	switch {
	case hasFound: // a host that has kept its disk but has a new node ID
		return LostVolume{
			State: Waiting, Detail: in.hostname(found.Node) + " has its files, which may be newer than any backup",
			Remedy: fmt.Sprintf("gitswarm volume restore %s %s --node %s", name, found.ID, found.Node),
		}, true
	case hasStandby:
		// The copy has kept syncing since the state was backed up, so its recorded age says nothing.
		return LostVolume{
			State: Waiting, Detail: in.hostname(standby.Node) + " has a standby copy, which may be newer than any backup",
			Remedy: fmt.Sprintf("gitswarm volume restore %s %s --node %s", name, standby.ID, standby.Node),
		}, true
	case moved.Taken.After(backup.Began):
		return LostVolume{
			State: Waiting, Detail: in.hostname(moved.Node) + " has a copy that a move left, which is newer than any backup",
			Remedy: "gitswarm volume restore " + name + " " + moved.ID,
		}, true
	case unlisted >= 0:
		return LostVolume{
			State: Waiting, Detail: "target " + in.Recovery.Unlisted[unlisted] + " may have a newer backup and has not been listed yet",
			Remedy: "to use the newest known backup: gitswarm volume restore " + name,
		}, true
	case backup.ID == "":
		return LostVolume{
			State: Waiting, Detail: "it has no off-site backup",
			Remedy: "start " + in.hostname(v.Records[0].Node) + ", or give its data up, usually for an EMPTY volume: gitswarm volume abandon " + v.selector(),
		}, true
	case !v.Mounted:
		return v.using(backup.ID, LostVolume{
			State: Waiting, Detail: "no deployed service mounts it",
			Remedy: "it is restored when its stack arrives from git; if that was removed since: gitswarm volume abandon " + v.selector(),
		}), true
	}
	return LostVolume{}, false
}

// attempt reports whether to start a restore now, given the attempts that have failed. It never
// falls back to an older backup, because an outage of the target would silently cost more data. A
// backup that is missing or corrupt is no longer Good, so it is not tried again.
func (in Input) attempt(v Facts, failed []swarm.Restore) (progress LostVolume, due bool) {
	again := "gitswarm volume restore " + v.shown() + " (for an older backup, see gitswarm backup ls)"
	var last swarm.Restore
	failures, refusal := 0, v.Refusals[v.slots]
	for _, last = range failed {
		if last.Staging.Failure == "" {
			failures++
		}
	}
	survivor, mayReconnect := swarm.AwaitedWorker(in.Nodes) // any may have the volume, a standby copy or a newer backup
	switch {
	case last.Staging.Failure == swarm.RestoreCanceled:
		return LostVolume{State: Failed, Detail: "its restore was canceled", Remedy: again}, false
	case failures >= maxFailures:
		return LostVolume{State: Failed, Detail: last.Problem, Remedy: again}, false
	case v.Image.Problem != "":
		return LostVolume{State: Waiting, Detail: "its service cannot start: " + v.Image.Problem, Remedy: v.Image.Remedy}, false
	case v.Image.Lost:
		return LostVolume{State: Pending, Detail: "waiting for the image of its service"}, false
	case mayReconnect && in.Now.Before(in.Recovery.After):
		return LostVolume{State: Pending, Detail: fmt.Sprintf("waiting up to %s for old workers such as %s, which may have newer data",
			in.Recovery.After.Sub(in.Recovery.Began), in.hostname(survivor.ID))}, false
	case failures > 0 && in.Now.Sub(last.Since) < restoreBackoff:
		return LostVolume{State: Pending, Detail: fmt.Sprintf("attempt %d of %d failed: %s", failures, maxFailures, last.Problem)}, false
	case refusal.NoNode && slices.ContainsFunc(in.Nodes, func(n swarm.Node) bool { return n.State == swarm.NodeReady }):
		return LostVolume{State: Waiting, Detail: refusal.Text, Remedy: "it is restored as soon as a suitable node joins: gitswarm node join-token worker"}, true
	case refusal.Text != "" && in.Now.Sub(refusal.Since) > refusalGrace:
		return LostVolume{State: Failed, Detail: refusal.Text, Remedy: again}, true
	}
	return LostVolume{State: Pending, Detail: refusal.Text}, true
}

// copiesOf returns the copies that hold data of the facts' replicas.
func (in Input) copiesOf(v Facts) copies.List {
	return copies.Of(v.ID, copies.State{
		Now: in.Now, Cluster: in.Cluster, Nodes: in.Nodes, Records: slices.Concat(v.Records, v.Former), Backups: v.Backups, Targets: in.Targets,
		Windows: v.Windows,
	}).OfSlots(v.slots)
}

// newestBackup returns the newest backup that can be read, or the zero value. A failed drill does not rule it out,
// because an older one would silently cost more data. A recovery window stands in for a backup of its newest point.
func (in Input) newestBackup(v Facts) swarm.Backup {
	newest, _ := in.copiesOf(v).OfKind(copies.Backup, copies.Window).Where(func(c copies.Copy) bool {
		return c.Readable() && c.Defect != copies.Forked && c.Defect != copies.Damaged && (c.Target != "" || in.ready(c.Node))
	}).Newest()
	if newest.Kind == copies.Window {
		return swarm.Backup{Volume: v.ID, ID: newest.ID, Began: newest.Taken}
	}
	return newest.Backup
}

func (v Facts) using(backup string, progress LostVolume) LostVolume {
	progress.Backup = backup
	if at := slices.IndexFunc(v.Backups, func(b swarm.Backup) bool { return b.ID == backup }); at >= 0 {
		progress.Taken = v.Backups[at].Began
		for _, newer := range v.Backups[at+1:] {
			if newer.Lost() {
				progress.Detail = strings.TrimPrefix(fmt.Sprintf("%s; skipped the newer backup %s, which is %s", progress.Detail, newer.ID, newer.Failure), "; ")
			}
		}
	}
	if at := slices.IndexFunc(v.Windows, func(w continuous.Window) bool { return w.ID == backup }); at >= 0 {
		progress.Taken = v.Windows[at].Uploaded.Time
	}
	for _, w := range v.Windows {
		if w.Damage != "" && w.Uploaded.Time.After(progress.Taken) {
			progress.Detail = strings.TrimPrefix(progress.Detail+"; skipped the newer continuous backup "+w.ID+", which is damaged", "; ")
		}
	}
	return progress
}

// uses reports whether any of the volume's backups or windows belongs on a target.
func (v Facts) uses(target string) bool {
	return slices.ContainsFunc(v.Backups, func(b swarm.Backup) bool { return b.Offsite.Target == target }) ||
		slices.ContainsFunc(v.Windows, func(w continuous.Window) bool { return w.Target == target })
}

// intact reports whether a volume's node is connected and has reported no fault.
func (in Input) intact(record swarm.KeptVolume) bool {
	node := in.node(record.Node)
	return node.State == swarm.NodeReady && !node.AwaitsVolumeReport() && record.Fault == ""
}

func (in Input) node(id swarm.NodeID) swarm.Node {
	if at := slices.IndexFunc(in.Nodes, func(n swarm.Node) bool { return n.ID == id }); at >= 0 {
		return in.Nodes[at]
	}
	return swarm.Node{}
}

func (in Input) ready(id swarm.NodeID) bool { return in.node(id).State == swarm.NodeReady }

func (in Input) hostname(id swarm.NodeID) string {
	return cmp.Or(in.node(id).Description.Hostname, string(id))
}

// LacksNode reports whether a service has placement constraints that no ready node meets.
func LacksNode(service swarm.Service, nodes []swarm.Node) bool {
	meets := func(node swarm.Node) bool {
		return node.State == swarm.NodeReady && !slices.ContainsFunc(service.Constraints, func(text string) bool {
			constraint, err := swarm.ParseConstraint(text)
			return err != nil || !constraint.Holds(node)
		})
	}
	return len(service.Constraints) > 0 && !slices.ContainsFunc(nodes, meets)
}
