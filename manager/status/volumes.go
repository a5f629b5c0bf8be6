package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// Volume is the API view of a named volume on a node.
type Volume struct {
	ID       string     `json:"id"`
	Node     string     `json:"node"`
	Hostname string     `json:"hostname,omitempty"`
	State    string     `json:"state" doc:"ok, no-copy, unused, copying, down, restoring, failover, old-copy, unrecorded, its fault, or the first problem of its protection"`
	Created  time.Time  `json:"created"`
	Orphan   *time.Time `json:"orphan,omitempty" doc:"when its stack was removed"`
	Keys     int        `json:"keys,omitempty" doc:"keys of the removed stack, which are deleted with its last volume"`
	Removal  *time.Time `json:"removal,omitempty" doc:"when it will be removed"`
	Dropped  *time.Time `json:"dropped,omitempty" doc:"when it was released or deleted; its node is removing it"`
	Pins     []string   `json:"pins,omitempty" doc:"replicas that the volume pins to its node"`
	Slots    []int      `json:"slots,omitempty" doc:"numbers of the replicas whose data this copy holds, whether they run or not"`
	Services []string   `json:"services,omitempty" doc:"services that mount the volume; listed as STACK/SERVICE if they belong to another stack"`
	Unused   bool       `json:"unused,omitempty" doc:"no Compose file or container refers to it, or it has moved to another node"`

	Size *int64 `json:"size,omitempty" doc:"bytes on disk; only on request, and absent if its node is down or has not measured it yet"`

	StoredAs string `json:"storedAs,omitempty" doc:"its first name, under which its files and backups are stored; present after a rename"`

	Mounts string `json:"mounts,omitempty" doc:"backing network share or host directory; such a volume is not tied to a node"`

	HostPath string `json:"hostPath,omitempty" doc:"present for a host directory, which is never moved or deleted"`

	Move *VolumeMove `json:"move,omitempty" doc:"current or most recent move to another node"`

	UID        string `json:"uid,omitempty" doc:"unique ID of the volume's data; changes when the volume is recreated empty"`
	Generation uint64 `json:"generation,omitempty" doc:"increases with each move, restore and replacement"`
	Fault      string `json:"fault,omitempty" enum:"missing,replaced,stale" doc:"why the files on its node are not used"`
	Unrecorded bool   `json:"unrecorded,omitempty" doc:"its node has these files, but the cluster has no record of them"`

	Standby    *StandbyCopy `json:"standby,omitempty" doc:"its standby copy on another node"`
	Failover   *Failover    `json:"failover,omitempty" doc:"most recent failover to a standby copy"`
	FailedOver bool         `json:"failedOver,omitempty" doc:"a failover replaced this copy; its node sets it aside when it returns"`

	Upgraded string `json:"upgraded,omitempty" doc:"major upgrade of PostgreSQL that can still be undone, and how"`

	Protection *Protection `json:"protection,omitempty" doc:"present if the volume has backups, a standby copy or a restore"`
}

// StandbyCopy is the API view of a volume's standby copy.
type StandbyCopy struct {
	Node      string     `json:"node,omitempty" doc:"absent if no node can hold the copy"`
	Hostname  string     `json:"hostname,omitempty"`
	Taken     *time.Time `json:"taken,omitempty" doc:"the copy has every write up to this time; absent until the first sync completes"`
	Usable    bool       `json:"usable" doc:"the first sync has completed, and the copy's node is not down"`
	Sent      int64      `json:"sent" doc:"bytes sent by the last successful sync"`
	Pause     float64    `json:"pauseSeconds" doc:"how long that sync froze the service"`
	Attempted *time.Time `json:"attempted,omitempty"`
	Problem   string     `json:"problem,omitempty" doc:"why the last sync failed"`

	Complete    bool   `json:"complete,omitempty" doc:"the copy has every write, because nothing has written to the volume since it was taken"`
	Outdated    bool   `json:"outdated,omitempty" doc:"the copy was taken before the volume was restored or replaced"`
	Waiting     string `json:"waiting,omitempty" doc:"why the volume does not fail over automatically"`
	FailingOver bool   `json:"failingOver,omitempty" doc:"the copy is about to replace the volume"`
}

// Failover is the API view of a volume's failover to its standby copy.
type Failover struct {
	From     string    `json:"from" doc:"ID of the node that held the volume before"`
	Hostname string    `json:"hostname,omitempty"`
	At       time.Time `json:"at"`
	Loss     float64   `json:"lossSeconds" doc:"upper bound for the period whose writes were lost"`
	By       string    `json:"by,omitempty" doc:"user who requested it; absent if it was automatic"`

	KeptUntil *time.Time `json:"keptUntil,omitempty" doc:"when the former node deletes the data that it set aside; absent until it has come back"`
}

// VolumeMove is the progress of a volume's migration to another node. Sizes are totals for all
// volumes that move together.
type VolumeMove struct {
	To       string     `json:"to" doc:"ID of the destination node"`
	Hostname string     `json:"hostname,omitempty"`
	Began    time.Time  `json:"began"`
	Size     int64      `json:"size" doc:"bytes on disk"`
	Copied   int64      `json:"copied" doc:"bytes copied"`
	Checked  int64      `json:"checked" doc:"bytes verified after the copy"`
	Ended    *time.Time `json:"ended,omitempty"`
	Problem  string     `json:"problem,omitempty" doc:"why the move failed"`
	Precopy  bool       `json:"precopy,omitempty" doc:"the files are being copied while the services still run"`
	Slots    []int      `json:"slots,omitempty" doc:"present if only these replicas move, and others keep using the copy"`
	Waiting  string     `json:"waiting,omitempty" doc:"the member of a quorum group that must serve before the services can stop"`
}

// sizeOf returns the size of a volume's directory on a node, or nil if it is unknown.
func (s Snapshot) sizeOf(id swarm.VolumeID, node swarm.NodeID) *int64 {
	if size, known := s.Disks[node].SizeOf(swarm.DataVolume, id); known {
		return &size
	}
	return nil
}

// HasName reports whether name is the volume's current or first name.
func (v Volume) HasName(name string) bool { return v.ID == name || name != "" && v.StoredAs == name }

// VolumeOf returns the API view of a volume, including the replicas pinned to its node.
func (s Snapshot) VolumeOf(volume swarm.KeptVolume) Volume { return s.volumeOf(volume, s.references()) }

// VolumesOf returns the API views of the recorded volumes, sorted by name. It omits old copies on removed
// nodes, whose records remain only to link earlier copies to the current one.
func (s Snapshot) VolumesOf() []Volume {
	views, references := []Volume{}, s.references()
	for _, volume := range s.Volumes {
		if volume.Current() || !s.removed(volume.Node) {
			views = append(views, s.volumeOf(volume, references))
		}
	}
	views = append(views, s.unprotectedDirectories()...)
	slices.SortStableFunc(views, func(a, b Volume) int {
		return cmp.Compare(swarm.NewExternalVolumeID(a.ID), swarm.NewExternalVolumeID(b.ID))
	})
	return views
}

func (s Snapshot) volumeOf(volume swarm.KeptVolume, references *ownership.References) Volume {
	view := Volume{
		ID: s.shown(volume.ID), Node: string(volume.Node), Hostname: s.listedHostname(volume.Node),
		Created: volume.Created, Orphan: optionalTime(volume.Orphan), Dropped: optionalTime(volume.Dropped), Pins: s.pins(volume),
		UID: volume.Stamp.UID, Generation: volume.Stamp.Generation, Fault: string(volume.Fault),
		Unused: !volume.Asked && len(references.ToCopy(volume)) == 0,
	}
	view.Size = s.sizeOf(volume.ID, volume.Node)
	view.HostPath, _ = hostdir.PathOf(volume.ID)
	if view.ID != volume.ID.Shown() {
		view.StoredAs = volume.ID.Shown()
	}
	for _, service := range references.Services(volume.ID) {
		if service.Stack() == s.owner(volume.ID) && !volume.Asked {
			view.Services = append(view.Services, service.Name())
		} else {
			view.Services = append(view.Services, string(service))
		}
	}
	if volume.Mount != nil {
		view.Mounts = volume.Mount.Source
	}
	if !volume.Orphan.IsZero() && view.Unused {
		view.Removal = optionalTime(volume.Orphan.Add(swarm.VolumeKept))
		if kept := s.keyspace(s.owner(volume.ID)); !kept.Deployed {
			view.Keys = kept.Keys
		}
	}
	if move := volume.Move; move != nil {
		view.Move = &VolumeMove{
			To: string(move.To), Hostname: s.listedHostname(move.To), Began: move.Began, Size: move.Size, Copied: move.Copied, Checked: move.Checked,
			Ended: optionalTime(move.Ended), Problem: move.Problem, Precopy: move.Precopy, Slots: move.Slots.List(), Waiting: s.moveWait(volume),
		}
	}
	if !volume.Dropped.IsZero() {
		view.Pins, view.FailedOver = nil, !volume.Standby.Promotion.Began.IsZero()
	}
	if volume.Current() {
		view.Slots = volume.Slots.List()
		view.Standby, view.Failover = s.standbyOf(volume), s.failoverOf(volume.Failover)
		view.Protection, view.Upgraded = s.protectionOfCopy(volume), s.upgradeNote(volume.ID)
	}
	if volume.Moved() {
		view.Services, view.Unused, view.Removal = nil, true, optionalTime(volume.Move.Ended.Add(swarm.MovedKept))
	}
	view.State = s.volumeState(volume, view)
	return view
}

// volumeState sums a copy up in one word, choosing what matters most.
func (s Snapshot) volumeState(volume swarm.KeptVolume, view Volume) string {
	protection := cmp.Or(view.Protection, &Protection{})
	switch {
	case !volume.Current():
		return "old-copy"
	case view.Standby != nil && view.Standby.FailingOver:
		return "failover"
	case protection.Restore != nil && protection.Restore.Step != "":
		return "restoring"
	case volume.Node != "" && !s.there(volume.Node):
		return "down"
	case view.Fault != "":
		return view.Fault
	case view.Move != nil && view.Move.Ended == nil:
		return "copying"
	case view.Orphan != nil || view.Unused:
		return "unused"
	case len(protection.Problems) > 0:
		return protection.Problems[0]
	case protection.Newest != nil || view.Mounts != "":
		return "ok"
	}
	return "no-copy"
}

func (s Snapshot) standbyOf(volume swarm.KeptVolume) *StandbyCopy {
	c := volume.Standby
	if c.Node == "" && c.Problem == "" && c.Waiting == "" {
		return nil
	}
	return &StandbyCopy{
		Node: string(c.Node), Hostname: s.Hostname(c.Node), Taken: optionalTime(c.Taken), Usable: c.Usable() && s.there(c.Node),
		Sent: c.Sent, Pause: c.Pause.Seconds(), Attempted: optionalTime(c.Attempted), Problem: c.Problem,
		Complete: volume.StandbyComplete(),
		Outdated: volume.StandbyOutdated(), Waiting: c.Waiting, FailingOver: s.holdOn(volume).Operation == ownership.Failover,
	}
}

func (s Snapshot) failoverOf(f swarm.Failover) *Failover {
	if f.At.IsZero() {
		return nil
	}
	view := &Failover{From: string(f.From), Hostname: s.Hostname(f.From), At: f.At, Loss: f.Loss.Seconds(), By: f.By}
	if !f.SetAside.IsZero() {
		view.KeptUntil = optionalTime(f.SetAside.Add(swarm.SetAsideFor))
	}
	return view
}

// references returns who refers to which volume.
func (s Snapshot) references() *ownership.References {
	cluster := ownership.Cluster{
		Stacks: s.Stacks, Names: s.VolumeNames,
		Content: func(digest swarm.Digest) (*swarm.Stack, bool) {
			content, found := s.contentWithSteps(swarm.Rendered{Content: digest})
			return hostdir.AsVolumes(content, s.resolve), found
		},
	}
	records := make(map[swarm.StackName]*swarm.StackRecord, len(s.Stacks))
	for i, record := range s.Stacks {
		records[record.Name], cluster.Tasks = &s.Stacks[i], append(cluster.Tasks, s.Tasks[record.Name]...)
	}
	cluster.Mounts = func(task swarm.Task) []swarm.VolumeID { return s.mountsOf(records[task.Service.Stack()], task) }
	return ownership.Index(cluster)
}

// mountsOf returns the volumes of a task, which may still run an earlier revision.
func (s Snapshot) mountsOf(record *swarm.StackRecord, task swarm.Task) []swarm.VolumeID {
	if record == nil {
		return nil
	}
	spec := task.Spec
	if task.Run != nil {
		spec = task.Run.Of
	}
	revisions := []swarm.Rendered{record.Accepted, record.Healthy}
	for _, ended := range record.History {
		revisions = append(revisions, ended.To)
	}
	for _, revision := range revisions {
		content, _ := s.contentWithSteps(revision)
		if service, found := content.Service(task.Service.Name()); found && service.Spec == spec {
			return ownership.Mounted(record.Name, s.withSwitchedMounts(record, service).WithImplicitVolumes(task.Implicit))
		}
	}
	return nil
}

// withSwitchedMounts returns a service's spec as its node runs it after a switch from `up` to git has been
// rolled back: with the volumes that have taken the place of its data directories.
func (s Snapshot) withSwitchedMounts(record *swarm.StackRecord, service swarm.Service) swarm.TaskSpec {
	spec := service.Task
	if !slices.ContainsFunc(spec.Mounts, func(m swarm.Mount) bool { return m.WorkTree }) {
		return spec
	}
	head, _ := s.contentWithSteps(record.Head)
	newer, _ := head.Service(service.Name)
	spec.Mounts = slices.Clone(spec.Mounts)
	for i, mount := range spec.Mounts {
		if now := newer.Task.CoverOf(mount.Target); mount.WorkTree && now.Target == mount.Target && now.Mount != nil {
			spec.Mounts[i] = *now.Mount
		}
	}
	return spec
}

func (s Snapshot) holdOn(v swarm.KeptVolume) ownership.Hold { return ownership.HoldOn(v, s.Restores) }

// shown returns the name under which users know a volume.
func (s Snapshot) shown(id swarm.VolumeID) string {
	return ownership.Names(s.VolumeNames).Of(id).Shown()
}

func (s Snapshot) resolve(name swarm.VolumeID) swarm.VolumeID {
	return ownership.Names(s.VolumeNames).Resolve(name)
}

func (s Snapshot) owner(id swarm.VolumeID) swarm.StackName {
	return ownership.Names(s.VolumeNames).Owner(id)
}

// pins returns the replicas that a volume pins to its node.
func (s Snapshot) pins(volume swarm.KeptVolume) []string {
	record, ok := s.Record(s.owner(volume.ID))
	if !ok {
		return nil
	}
	content, _ := s.volumeContent(Target(record))
	if content == nil {
		return nil
	}

	var pinned []string
	for _, service := range content.Services {
		spec := s.withSwitchedMounts(&record, service)
		if !spec.MountsVolume(record.Name, volume.ID) {
			continue
		}
		for _, task := range s.Tasks[record.Name] {
			onNode := task.Node == volume.Node && task.Service.Name() == service.Name && task.Status.State.Live() && !task.ForRestore()
			mounts := onNode && slices.Contains(ownership.Mounted(record.Name, spec.WithImplicitVolumes(task.Implicit)), volume.ID)
			if name := swarm.SlotName(service.Name, task.Slot); mounts && !slices.Contains(pinned, name) {
				pinned = append(pinned, name)
			}
		}
	}
	return pinned
}
