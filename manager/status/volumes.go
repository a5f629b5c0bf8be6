package status

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Volume is the API view of a named volume on a node.
type Volume struct {
	ID       string     `json:"id"`
	Node     string     `json:"node"`
	Hostname string     `json:"hostname,omitempty"`
	Created  time.Time  `json:"created"`
	Orphan   *time.Time `json:"orphan,omitempty" doc:"when its stack was removed"`
	Keys     int        `json:"keys,omitempty" doc:"keys of the removed stack, which are deleted with its last volume"`
	Removal  *time.Time `json:"removal,omitempty" doc:"when it will be removed"`
	Dropped  *time.Time `json:"dropped,omitempty" doc:"when it was released or deleted; its node is removing it"`
	Pins     []string   `json:"pins,omitempty" doc:"replicas that the volume pins to its node"`
	Services []string   `json:"services,omitempty" doc:"services that mount the volume; listed as STACK/SERVICE if an operator created the volume"`
	Unused   bool       `json:"unused,omitempty" doc:"no Compose file of its stack declares it, or it has moved to another node"`

	Mounts string `json:"mounts,omitempty" doc:"backing network share or host directory; such a volume is not tied to a node"`

	Move *VolumeMove `json:"move,omitempty" doc:"current or most recent move to another node"`

	UID        string `json:"uid,omitempty" doc:"unique ID of the volume's data; changes when the volume is recreated empty"`
	Generation uint64 `json:"generation,omitempty" doc:"increases with each move, restore and replacement"`
	Fault      string `json:"fault,omitempty" enum:"missing,replaced,stale" doc:"why the files on its node are not used"`
	Unrecorded bool   `json:"unrecorded,omitempty" doc:"its node has these files, but the cluster has no record of them"`

	Standby    *StandbyCopy `json:"standby,omitempty" doc:"its standby copy on another node"`
	Failover   *Failover    `json:"failover,omitempty" doc:"most recent failover to a standby copy"`
	FailedOver bool         `json:"failedOver,omitempty" doc:"a failover replaced this copy; its node sets it aside when it returns"`

	Protection *Protection `json:"protection,omitempty" doc:"present if the volume has backups, a standby copy or a restore"`
}

// StandbyCopy is the API view of a volume's standby copy.
type StandbyCopy struct {
	Node      string     `json:"node,omitempty" doc:"absent if no node can hold the copy"`
	Hostname  string     `json:"hostname,omitempty"`
	Taken     *time.Time `json:"taken,omitempty" doc:"the copy has every write up to this time; absent until the first sync completes"`
	Usable    bool       `json:"usable" doc:"the copy is complete and its node is not down"`
	Sent      int64      `json:"sent" doc:"bytes sent by the last successful sync"`
	Pause     float64    `json:"pauseSeconds" doc:"how long that sync froze the service"`
	Attempted *time.Time `json:"attempted,omitempty"`
	Problem   string     `json:"problem,omitempty" doc:"why the last sync failed"`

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
}

// VolumeOf returns the API view of a volume, including the replicas pinned to its node.
func (s Snapshot) VolumeOf(volume swarm.KeptVolume) Volume {
	view := Volume{
		ID: volume.ID.Shown(), Node: string(volume.Node), Hostname: s.Hostname(volume.Node),
		Created: volume.Created, Orphan: optionalTime(volume.Orphan), Dropped: optionalTime(volume.Dropped), Pins: s.pins(volume),
		UID: volume.Stamp.UID, Generation: volume.Stamp.Generation, Fault: string(volume.Fault),
	}
	if volume.Asked {
		view.Services = s.externalUsers(volume.ID)
	} else {
		view.Services, view.Unused = s.mountedBy(volume.ID)
	}
	if volume.Mount != nil {
		view.Mounts = volume.Mount.Source
	}
	if !volume.Orphan.IsZero() {
		view.Removal = optionalTime(volume.Orphan.Add(swarm.VolumeKept))
		if kept := s.keyspace(swarm.ServiceID(volume.ID).Stack()); !kept.Deployed {
			view.Keys = kept.Keys
		}
	}
	if move := volume.Move; move != nil {
		view.Move = &VolumeMove{
			To: string(move.To), Hostname: s.Hostname(move.To), Began: move.Began, Size: move.Size, Copied: move.Copied, Checked: move.Checked,
			Ended: optionalTime(move.Ended), Problem: move.Problem, Precopy: move.Precopy,
		}
	}
	if !volume.Dropped.IsZero() {
		view.Pins, view.FailedOver = nil, !volume.Standby.Promotion.Began.IsZero()
	}
	if volume.Current() {
		view.Standby, view.Failover = s.standbyOf(volume), s.failoverOf(volume.Failover)
		view.Protection = s.protectionOfVolume(volume.ID, volume.Asked)
	}
	if volume.Moved() {
		view.Services, view.Unused, view.Removal = nil, true, optionalTime(volume.Move.Ended.Add(swarm.MovedKept))
	}
	return view
}

func (s Snapshot) standbyOf(volume swarm.KeptVolume) *StandbyCopy {
	c := volume.Standby
	if c.Node == "" && c.Problem == "" && c.Waiting == "" {
		return nil
	}
	return &StandbyCopy{
		Node: string(c.Node), Hostname: s.Hostname(c.Node), Taken: optionalTime(c.Taken), Usable: c.Usable() && s.there(c.Node),
		Sent: c.Sent, Pause: c.Pause.Seconds(), Attempted: optionalTime(c.Attempted), Problem: c.Problem,
		Outdated: volume.StandbyOutdated(), Waiting: c.Waiting, FailingOver: volume.FailingOver(),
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

// mountedBy returns the services that mount a volume, considering only the volume's own stack. It
// also reports whether the volume is unused. A volume is unused if neither the accepted revision
// nor the last healthy revision declares it.
func (s Snapshot) mountedBy(volume swarm.VolumeID) (services []string, unused bool) {
	id := swarm.ServiceID(volume)
	record, ok := s.Record(id.Stack())
	if !ok {
		return nil, true
	}
	unused = true
	for _, rendered := range []swarm.Rendered{record.Accepted, record.Healthy} {
		content, known := s.contentWithSteps(rendered)
		if content == nil {
			unused = unused && (known || rendered.Content == "")
			continue
		}
		unused = unused && !slices.ContainsFunc(content.Volumes, func(v swarm.Volume) bool { return v.Name == id.Name() })
		for _, service := range content.Services {
			if mounts(service, id.Name()) && !slices.Contains(services, service.Name) {
				services = append(services, service.Name)
			}
		}
	}
	slices.Sort(services)
	return services, unused
}

// externalUsers returns the services, from any stack, that mount a volume. This matters for
// external volumes, such as those that an operator creates.
func (s Snapshot) externalUsers(volume swarm.VolumeID) (services []string) {
	for _, record := range s.Stacks {
		content, _ := s.contentWithSteps(Target(record))
		if content == nil {
			continue
		}
		for _, service := range content.Services {
			uses := func(m swarm.Mount) bool {
				return m.Source != "" && m.Kind == swarm.MountVolume && swarm.NewVolumeID(record.Name, m.Source) == volume || m.Volume != "" && m.Volume == volume.Shown()
			}
			if slices.ContainsFunc(service.Task.Mounts, uses) {
				services = append(services, string(record.Name)+"/"+service.Name)
			}
		}
	}
	return services
}

func mounts(service swarm.Service, volume string) bool {
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountVolume && m.Source == volume
	})
}

// pins returns the replicas that a volume pins to its node.
func (s Snapshot) pins(volume swarm.KeptVolume) []string {
	id := swarm.ServiceID(volume.ID) // both IDs have the form stack/name
	record, ok := s.Record(id.Stack())
	if !ok {
		return nil
	}
	content, _ := s.ContentOf(Target(record))
	if content == nil {
		return nil
	}

	var pinned []string
	for _, service := range content.Services {
		for _, task := range s.Tasks[record.Name] {
			onNode := task.Node == volume.Node && task.Service.Name() == service.Name && task.Status.State.Live() && !task.ForRestore()
			if name := swarm.SlotName(service.Name, task.Slot); onNode && mounts(service, id.Name()) && !slices.Contains(pinned, name) {
				pinned = append(pinned, name)
			}
		}
	}
	return pinned
}
