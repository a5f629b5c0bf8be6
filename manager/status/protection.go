package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// Protection says how much of a volume's data would survive the loss of its node.
type Protection struct {
	Volume  string `json:"volume"`
	Newest  *Copy  `json:"newest,omitempty" doc:"newest usable backup, recovery window or standby copy; absent if there is none"`
	Backup  *Copy  `json:"backup,omitempty" doc:"newest usable backup"`
	Offsite *Copy  `json:"offsite,omitempty" doc:"newest usable backup on a backup target"`
	Standby *Copy  `json:"standby,omitempty" doc:"the standby copy, if it is usable"`

	Window          *RecoveryWindow `json:"window,omitempty" doc:"usable recovery window with the newest data"`
	WantsContinuous bool            `json:"wantsContinuous,omitempty" doc:"a service configures continuous backups for the volume"`

	WantsBackup   bool       `json:"wantsBackup,omitempty" doc:"a service configures backups for the volume, or it has default backups"`
	WantsStandby  bool       `json:"wantsStandby,omitempty" doc:"a service configures a standby copy for the volume"`
	Verified      *time.Time `json:"verified,omitempty" doc:"when a backup last passed a restore drill or was restored"`
	NeverRestored bool       `json:"neverRestored,omitempty" doc:"the volume has a backup, but no drill or restore has succeeded yet"`
	DrillSkipped  string     `json:"drillSkipped,omitempty" doc:"why the automatic drill that was due last gave no result"`
	Restore       *Restore   `json:"restore,omitempty" doc:"restore that is in progress, or that failed and has not been superseded"`
	Problems      []string   `json:"problems,omitempty" doc:"names of the notification events that currently apply, such as backup-overdue"`

	DataOutside string `json:"dataOutside,omitempty" doc:"path at which its service keeps its data while the volume is empty; copies of the volume's files then do not count"`
}

// Copy is a copy of a volume from which its services can start.
type Copy struct {
	Kind  string    `json:"kind" enum:"backup,window,standby,moved,aside,found"`
	ID    string    `json:"id,omitempty" doc:"ID of the copy; absent for a standby copy"`
	Taken time.Time `json:"taken" doc:"the copy has every write up to this time"`
	Where string    `json:"where" doc:"node and backup target that hold it, for display"`

	Complete bool `json:"complete,omitempty" doc:"of a standby copy: it has every write, because the volume's writers have stopped"`
}

// protected is a volume as one stack sees it, with all records about its copies.
type protected struct {
	Snapshot
	stack   swarm.StackRecord
	id      swarm.VolumeID
	volume  swarm.KeptVolume // its current record; zero if it has none
	backups []swarm.Backup   // oldest first
	slots   swarm.SlotSet    // set if volume and backups are those of only these replicas

	listed copies.List // see list

	backedUpBy []swarm.Service // services that back the volume up, with the policy that applies
	standbyOf  []swarm.Service // services that mount the volume and have a standby policy

	automatic, optionalLog bool // see backuppolicy.Policy
}

// list returns all copies of the volume. They are computed on first use.
func (p *protected) list() copies.List {
	if p.listed == nil {
		p.listed = p.copiesOf(p.id)
	}
	return p.listed
}

// protectedVolumes returns the volumes, sorted by ID, for which the running revision of a stack
// has backups or a standby copy, and those that are restored for one of its services.
func (s Snapshot) protectedVolumes(r swarm.StackRecord) []*protected {
	if r.Removing {
		return nil
	}
	var all []*protected
	find := func(id swarm.VolumeID) *protected {
		i, found := slices.BinarySearchFunc(all, id, func(p *protected, id swarm.VolumeID) int { return cmp.Compare(p.id, id) })
		if !found {
			all = slices.Insert(all, i, &protected{Snapshot: s, stack: r, id: id, volume: s.currentVolume(id), backups: s.backupsOf(id)})
		}
		return all[i]
	}
	if content, _ := s.volumeContent(Target(r)); content != nil {
		for _, policy := range backuppolicy.Of(&s.cluster.Settings, &r, content.Services) {
			if !policy.Declared && !s.coversByDefault(r.Name, policy.Volume) {
				continue
			}
			p := find(policy.Volume)
			p.backedUpBy, p.automatic, p.optionalLog = append(p.backedUpBy, policy.Service), policy.Automatic, policy.OptionalLog
		}
		for _, service := range content.Services {
			if service.Standby == nil {
				continue
			}
			for _, id := range namedVolumes(r.Name, service, true) {
				p := find(id)
				p.standbyOf = append(p.standbyOf, service)
			}
		}
	}
	for _, restore := range s.Restores {
		if restore.Service.Stack() == r.Name && !restore.Staging.Drill {
			find(restore.Volume)
		}
	}
	return all
}

// coversByDefault reports whether a stack's default policy for a volume matters: the volume exists, and it is not
// another stack that backs it up.
func (s Snapshot) coversByDefault(stack swarm.StackName, id swarm.VolumeID) bool {
	if backups := s.backupsOf(id); len(backups) > 0 && s.owner(id) != stack {
		return backups[len(backups)-1].Service.Stack() == stack
	}
	return s.owner(id) == stack && len(s.recordsOf(id)) > 0
}

// wantsContinuous reports whether the volume is meant to have continuous backups. As a default, they count only
// once they have worked.
func (p *protected) wantsContinuous() bool {
	at := slices.IndexFunc(p.backedUpBy, isContinuous)
	if at < 0 || !p.optionalLog {
		return at >= 0
	}
	_, worked := p.lastWindow(func(w continuous.Window) bool { return len(w.Bases) > 0 })
	return worked && p.canUpload(*p.backedUpBy[at].Backup)
}

// namedVolumes returns the node-local named volumes that a service mounts, or only those that it
// can write to.
func namedVolumes(stack swarm.StackName, service swarm.Service, writable bool) (ids []swarm.VolumeID) {
	for _, mount := range service.Task.Mounts {
		if mount.Kind == swarm.MountVolume && mount.Source != "" && !(writable && mount.ReadOnly) {
			ids = append(ids, swarm.NewVolumeID(stack, mount.Source))
		}
	}
	return ids
}

// currentVolume returns the live record of a volume. If several nodes have one, that is the oldest,
// which belongs to the first replica. The volumes of a global service are equals, so for those it
// prefers a node that is not down.
func (s Snapshot) currentVolume(id swarm.VolumeID) (current swarm.KeptVolume) {
	records := s.recordsOf(id)
	for i := range records {
		switch v := &records[i]; {
		case !v.Current():
		case current.ID == "":
			current = *v
		case s.isPerNode(id):
			if !s.there(current.Node) {
				current = *v
			}
		case v.Created.Before(current.Created):
			current = *v
		}
	}
	return current
}

// isPerNode reports whether a global service of the volume's stack mounts it.
func (s Snapshot) isPerNode(id swarm.VolumeID) bool {
	_, users := s.usersOf(id)
	return slices.ContainsFunc(users, func(service swarm.Service) bool { return service.Mode.PerNode() })
}

// parts returns the volume once for each part that a service backs up separately, with that part's copy
// and backups.
func (p *protected) parts(service swarm.Service) []*protected {
	records := p.recordsOf(p.id)
	if p.owner(p.id) != p.stack.Name || len(volumeslots.Recorded(records).List()) < 2 {
		return []*protected{p}
	}
	var parts []*protected
	for _, part := range volumeslots.Parts(records, p.stack, service, p.Tasks[p.stack.Name]) {
		own := *p
		own.slots, own.backups = part.Slots, volumeslots.Backups(p.backups, records, part.Slots)
		if at := slices.IndexFunc(records, func(v swarm.KeptVolume) bool { return v.Node == part.Node }); at >= 0 {
			own.volume = records[at]
		}
		parts = append(parts, &own)
	}
	return parts
}

// leastRecent returns the newest usable backup in a list of the part whose backups are least recent, or nil if a
// part has none.
func (p *protected) leastRecent(backups copies.List) (least *Copy) {
	parts := []*protected{p}
	if len(p.backedUpBy) > 0 {
		parts = p.parts(p.backedUpBy[0])
	}
	for _, part := range parts {
		newest := p.newest(backups.OfSlots(part.slots))
		if newest == nil {
			return nil
		}
		if least == nil || newest.Taken.Before(least.Taken) {
			least = newest
		}
	}
	return least
}

// ProtectionOf returns the protection of a stack's volumes, sorted by volume.
func (s Snapshot) ProtectionOf(r swarm.StackRecord) []Protection {
	var all []Protection
	for _, p := range s.protectedVolumes(r) {
		if view := p.view(); view.applies() {
			all = append(all, view)
		}
	}
	return all
}

func (p Protection) applies() bool { return p.WantsBackup || p.WantsStandby || p.Restore != nil }

func (p *protected) view() Protection {
	backups := completed(p.list())
	view := Protection{
		Volume: p.shown(p.id), WantsBackup: len(p.backedUpBy) > 0 && (!p.automatic || len(backups) > 0), WantsStandby: len(p.standbyOf) > 0,
		Backup: p.leastRecent(backups), Offsite: p.leastRecent(backups.Where(isOffsite)),
		Standby: p.newest(alternatives(p.list(), p.volume).OfKind(copies.Standby)),
		Window:  p.newestWindow(), WantsContinuous: p.wantsContinuous(),
	}
	view.Newest = p.newest(p.list().Where(func(c copies.Copy) bool {
		ownStandby := c.Kind == copies.Standby && c.Record.Node == p.volume.Node
		return ownStandby || c.Kind == copies.Window || c.Kind == copies.Backup && view.Backup != nil && c.ID == view.Backup.ID
	}))
	p.discountEmptyCopies(&view)
	view.Verified, view.DrillSkipped = optionalTime(p.lastRestored(p.id)), p.stack.Drills[p.id].Skipped
	view.NeverRestored = view.Verified == nil && len(backups) > 0 && !(p.automatic && !p.backedUpBy[0].Backup.Dumps()) // which get no drills
	if restore, ok := p.openRestore(); ok {
		shown := RestoreOf(p.Snapshot, restore)
		view.Restore = &shown
	}
	for _, check := range p.checks() {
		if event := string(check.Event); check.failing() && !slices.Contains(view.Problems, event) {
			view.Problems = append(view.Problems, event)
		}
	}
	return view
}

// lastRestored returns when a backup of a volume was last restored, be it by a drill, or the zero time.
// Earlier releases left only the records of the backup and the restore as evidence.
func (s Snapshot) lastRestored(id swarm.VolumeID) time.Time {
	tested, _ := lastDrilled(s.backupsOf(id), func(d swarm.Drill) bool { return !d.Failed() })
	last := tested.Drill.Ended
	for i := range s.Stacks { // the history stays with the stack that had the volume at the time
		if history, ok := s.Stacks[i].Drills[id]; ok {
			last = latest(last, history.Restored)
		}
	}
	for _, r := range s.Restores {
		if cmp.Or(r.Staging.Source, r.Volume) == id && r.Phase == swarm.RestoreDone && r.Backup != "" {
			last = latest(last, r.Since)
		}
	}
	return last
}

// protectionOfCopy is protectionOfVolume with the backups and the standby copy of one node's copy, if other
// replicas have copies elsewhere.
func (s Snapshot) protectionOfCopy(v swarm.KeptVolume) *Protection {
	view := s.protectionOfVolume(v.ID, v.Asked)
	if view == nil || view.DataOutside != "" || v.Slots == "" || !slices.ContainsFunc(s.recordsOf(v.ID), func(other swarm.KeptVolume) bool {
		return other.Node != v.Node && other.Current() && other.Slots != ""
	}) {
		return view
	}
	own := alternatives(s.copiesOf(v.ID), v).OfKind(copies.Backup, copies.Window, copies.Standby)
	view.Backup, view.Standby = s.newest(own.OfKind(copies.Backup)), s.newest(own.OfKind(copies.Standby))
	view.Offsite, view.Newest = s.newest(own.OfKind(copies.Backup).Where(isOffsite)), s.newest(own)
	return view
}

// protectionOfVolume returns the protection of a volume as the first stack that protects it sees
// it, or nil.
func (s Snapshot) protectionOfVolume(id swarm.VolumeID, shared bool) *Protection {
	for i := range s.Stacks {
		if !shared && s.Stacks[i].Name != s.owner(id) {
			continue
		}
		for _, p := range s.protectedVolumes(s.Stacks[i]) {
			if p.id != id {
				continue
			}
			if view := p.view(); view.applies() {
				return &view
			}
		}
	}
	if backups := s.backupsOf(id); len(backups) > 0 { // they were taken on request, or the policy was removed
		view := (&protected{Snapshot: s, id: id, volume: s.currentVolume(id), backups: backups}).view()
		return &view
	}
	return nil
}

// configuredSince returns since when a service has had a setting without interruption, according to
// the stack's history. It returns the zero time if the history does not go back far enough.
func (p *protected) configuredSince(service string, has func(swarm.Service) bool) time.Time {
	since := cmp.Or(p.stack.Rollout.Over, p.stack.Rollout.Began)
	if !p.stack.Rollout.Phase.Ended() {
		since = p.Now
	}
	for _, ended := range p.stack.History {
		if ended.Phase != swarm.PhaseHealthy {
			continue
		}
		content, _ := p.volumeContent(ended.To)
		if earlier, ok := content.Service(service); !ok || !has(earlier) {
			return since
		}
		since = ended.Over
	}
	if len(p.stack.History) >= swarm.HistoryLimit {
		return time.Time{}
	}
	return since
}

func latest(first time.Time, more ...time.Time) time.Time {
	return slices.MaxFunc(append(more, first), time.Time.Compare)
}

// age formats the time since t.
func (s Snapshot) age(t time.Time) string { return Ago(s.Now.Sub(t)) }
