package hostdir

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Claim records that a replica has written a directory of a node.
type Claim struct {
	Node    swarm.NodeID    `cbor:"1,keyasint,omitempty"`
	Path    string          `cbor:"2,keyasint,omitempty"` // as in the Compose file, so templates are not filled in
	Service swarm.ServiceID `cbor:"3,keyasint,omitempty"` // it may no longer exist
	Slot    int             `cbor:"4,keyasint,omitempty"` // 0 for a global service and for runs

	Since  time.Time `cbor:"5,keyasint,omitzero"`  // when the task was created with which the replica came to the node
	Served bool      `cbor:"6,keyasint,omitempty"` // a task has been healthy on the directory
	Empty  bool      `cbor:"7,keyasint,omitempty"` // the node has never seen a file in it; older nodes do not say

	// Abandoned is when a user last gave up the files. Released is set from then until a task starts on
	// the directory again.
	Abandoned time.Time `cbor:"8,keyasint,omitzero"`
	Released  bool      `cbor:"9,keyasint,omitempty"`

	// TakenOver is set once another service has continued with the files, which may have left the node since.
	TakenOver bool `cbor:"10,keyasint,omitempty"`

	// Local is set if the directory had no files while the replica had some on another node, so it is no shared mount.
	Local bool `cbor:"11,keyasint,omitempty"`

	// Changed is the time of the latest swarm.TaskStatus.DataChange in the directory. A shared mount shows
	// it on every node, and files that the replica left behind do not.
	Changed int64 `cbor:"12,keyasint,omitempty"`

	// Superseded is set on a Released claim once the replica has served on another node. Its data has gone on
	// without these files, so a start on them would roll it back.
	Superseded bool `cbor:"13,keyasint,omitempty"`

	Role Role `cbor:"440,keyasint,omitzero"`

	// Stamp is the identity that a restore gave the files. See Claims.Volumes.
	Stamp swarm.VolumeStamp `cbor:"441,keyasint,omitzero"`
}

// Role is what a directory is to the service that claims it. It is zero before swarm.DefaultsLevel.
type Role struct {
	Data     bool   `cbor:"1,keyasint,omitempty"` // its mount is among the service's Data, and Local; the claim then outlives its node
	Root     string `cbor:"2,keyasint,omitempty"` // the one of the stack's Roots that has it, if any
	Separate bool   `cbor:"3,keyasint,omitempty"` // see the function of that name
}

// Key identifies a claim. The keys of a stack's claims begin with its name and a slash.
func (c Claim) Key() string {
	return string(c.Service) + "\x00" + strconv.Itoa(c.Slot) + "\x00" + c.Path + "\x00" + string(c.Node)
}

// HasData reports whether the directory has had files that were not abandoned.
func (c Claim) HasData() bool { return !c.Empty && !c.Released }

// Directory is a path on a node.
type Directory struct {
	Node swarm.NodeID `cbor:"1,keyasint,omitempty"`
	Path string       `cbor:"2,keyasint,omitempty"`
}

// Directory returns what is claimed.
func (c Claim) Directory() Directory { return Directory{c.Node, c.Path} }

// Claims is a list of claims.
type Claims []Claim

// Where returns the claims that match.
func (l Claims) Where(matches func(Claim) bool) (found Claims) {
	for _, c := range l {
		if matches(c) {
			found = append(found, c)
		}
	}
	return found
}

// To returns the claims to the directories of the given mounts, on any node.
func (l Claims) To(mounts ...swarm.Mount) Claims {
	return l.Where(func(c Claim) bool {
		return slices.ContainsFunc(mounts, func(m swarm.Mount) bool { return Path(m) == c.Path })
	})
}

// Overlapping returns the claims to the directories of the given mounts, and to those above and below them.
func (l Claims) Overlapping(mounts ...swarm.Mount) Claims {
	return l.Where(func(c Claim) bool {
		return slices.ContainsFunc(mounts, func(m swarm.Mount) bool { return Overlap(Path(m), c.Path) })
	})
}

// Written reports whether one of the stacks has data in the directory of a mount.
func (l Claims) Written(mount swarm.Mount, stacks ...swarm.StackName) bool {
	return slices.ContainsFunc(l.To(mount), func(c Claim) bool { return c.Role.Data && c.HasData() && slices.Contains(stacks, c.Service.Stack()) })
}

// Of returns the claims of a replica.
func (l Claims) Of(service swarm.ServiceID, slot int) Claims {
	return l.Where(func(c Claim) bool { return c.Service == service && c.Slot == slot })
}

// Newest returns the claim with the latest data. A replica that fails on another node does not take its
// data along, so claims that have served come first.
func (l Claims) Newest() (newest Claim, found bool) {
	for _, c := range l {
		if !found || c.Served && !newest.Served || c.Served == newest.Served && c.Since.After(newest.Since) {
			newest, found = c, true
		}
	}
	return newest, found
}

// Current leaves out the claims to files that a replica has left behind, or that another service has taken over.
func (l Claims) Current() Claims {
	type use struct {
		service swarm.ServiceID
		slot    int
		path    string
	}
	byUse := make(map[use]Claims)
	for _, c := range l {
		key := use{c.Service, c.Slot, c.Path}
		byUse[key] = append(byUse[key], c)
	}
	return l.Where(func(c Claim) bool {
		newest, _ := byUse[use{c.Service, c.Slot, c.Path}].Newest()
		return c.Node == newest.Node && !c.TakenOver
	})
}

// Home returns the claim that records where a replica's data is. That is its own, or else that of a service
// which wrote its data directory and no longer does, as before a rename or a move to another stack.
func (l Claims) Home(id swarm.ServiceID, slot int, service *swarm.Service, writes func(Claim) bool) (Claim, bool) {
	own, found := l.Of(id, slot).To(Mounts(service)...).Newest()
	if found && !own.TakenOver {
		return own, true
	}
	isFormer := func(c Claim) bool { return c.Slot == slot && (c.Service == id || !writes(c)) }
	if former, inherits := l.To(Data(service)...).Where(isFormer).Newest(); inherits {
		return former, true
	}
	return own, found
}

// Outdated returns the claims to a directory on other nodes than home whose files are not the current ones: a user
// gave them up, or the replica left them behind. A node cannot tell such files from a shared mount.
func (l Claims) Outdated(home swarm.NodeID) Claims {
	return l.Where(func(c Claim) bool {
		isLocalHome := func(other Claim) bool { return other.Node == home && other.Path == c.Path && other.Local }
		return c.Node != home && (c.Released || c.Local || slices.ContainsFunc(l, isLocalHome))
	})
}

// LastChange returns the latest recorded change of a service's data directories on a node.
func (l Claims) LastChange(service *swarm.Service, node swarm.NodeID) (last swarm.DirectoryChange) {
	for _, m := range Data(service) {
		for _, c := range l.To(m) {
			if c.Node == node && c.HasData() && c.Changed > last.Time {
				last = swarm.DirectoryChange{Target: m.Target, Time: c.Changed}
			}
		}
	}
	return last
}

// Writes reports whether the claim's service writes its directory in a revision of its stack, which may be nil.
func Writes(stack *swarm.Stack, c Claim) bool {
	service, _ := stack.Service(c.Service.Name())
	return slices.ContainsFunc(Mounts(&service), func(m swarm.Mount) bool { return Path(m) == c.Path })
}

// Update changes the stored claims.
type Update struct {
	Put  Claims `cbor:"1,keyasint,omitempty"`
	Drop Claims `cbor:"2,keyasint,omitempty"`
}

// Empty reports whether the update changes nothing.
func (u Update) Empty() bool { return len(u.Put)+len(u.Drop) == 0 }

// With returns the claims after an update.
func (l Claims) With(u Update) Claims {
	changed := slices.Concat(u.Put, u.Drop)
	return append(l.Where(func(c Claim) bool {
		return !slices.ContainsFunc(changed, func(other Claim) bool { return other.Key() == c.Key() })
	}), u.Put...)
}

// A Use is a task that has started, with one of its Mounts.
type Use struct {
	Task    *swarm.Task
	Path    string
	Empty   bool // see Claim.Empty
	Running bool // the task Runs, and its node is up

	StartedEmpty bool // the directory had no files before the task's container
	Refused      bool // the node has rejected an earlier task of the replica, because the files were only on its DataNode

	Changed int64 // see Claim.Changed
	Role    Role
}

type replicaPath struct {
	replica swarm.Replica
	path    string
}

func (u Use) key() replicaPath { return replicaPath{u.Task.Replica(), u.Path} }

func (u Use) claim() Claim {
	t := u.Task
	return Claim{
		Node: t.Node, Path: u.Path, Service: t.Service, Slot: t.Slot, Since: t.Created, Served: !t.Status.Healthy.IsZero(), Empty: u.Empty,
		Changed: u.Changed, Role: u.Role,
	}
}

// Runs reports whether a task's container may be writing its host directories.
func Runs(t *swarm.Task) bool { return t.Status.State.Running() && t.Status.MissingDirectory == "" }

// Observe returns what the uses of directories add to the claims. writes reports whether a claim's service
// still has its directory. Observing the same uses again changes nothing.
func (l Claims) Observe(uses []Use, writes func(Claim) bool) (update Update) {
	recorded := make(map[replicaPath]Claims)
	for _, c := range l {
		key := replicaPath{swarm.Task{Service: c.Service, Slot: c.Slot, Node: c.Node}.Replica(), c.Path}
		recorded[key] = append(recorded[key], c)
	}
	uses = latest(uses)
	for _, use := range uses {
		next, changed := l.after(use, recorded[use.key()], writes)
		if !changed {
			continue
		}
		update.Put = append(update.Put, next)
		if !next.Served {
			continue
		}
		// A node starts a task with another DataNode only if it has the files, so the directory is shared,
		// unless someone has copied them there or given them up.
		failedOver := func(c Claim) bool {
			return c.Node == use.Task.DataNode && c.Node != next.Node && !next.Local && !c.Local && !c.Released
		}
		update.Drop = append(update.Drop, recorded[use.key()].Where(failedOver)...)
		for _, former := range l.Where(func(c Claim) bool { return c.Directory() == next.Directory() && c.Service != next.Service }) {
			if former.Since.Before(next.Since) && !former.TakenOver && !writes(former) {
				former.TakenOver = true
				update.Put = append(update.Put, former)
			}
		}
	}
	then := l.With(update).supersede(uses, writes)
	return Update{Put: update.Put.With(then), Drop: append(update.Drop, then.Drop...)}
}

// latest returns the newest use of each directory by each replica. Those that have served come first.
func latest(uses []Use) (found []Use) {
	unserved := func(u Use) int {
		if u.Task.Status.Healthy.IsZero() && u.Task.Run == nil {
			return 1
		}
		return 0
	}
	seen := make(map[replicaPath]bool)
	for _, use := range slices.SortedStableFunc(slices.Values(uses), func(a, b Use) int {
		return cmp.Or(unserved(a)-unserved(b), b.Task.Created.Compare(a.Task.Created))
	}) {
		if !seen[use.key()] {
			seen[use.key()], found = true, append(found, use)
		}
	}
	return found
}

// after returns the claim that a use makes or renews, and whether that differs from the recorded one. own
// has the replica's claims to the path. A task that has ended revives no claim that was abandoned.
func (l Claims) after(use Use, own Claims, writes func(Claim) bool) (next Claim, changed bool) {
	next = use.claim()
	leftBehind := func(c Claim) bool { return c.Node != next.Node && c.HasData() && c.Since.Before(next.Since) }
	formerLeft := func(c Claim) bool { return c.Path == next.Path && c.Slot == next.Slot && leftBehind(c) && !writes(c) }
	next.Local = use.Refused || use.StartedEmpty && (slices.ContainsFunc(own, leftBehind) || slices.ContainsFunc(l, formerLeft))
	at := slices.IndexFunc(own, func(c Claim) bool { return c.Node == next.Node })
	if at < 0 {
		for _, c := range l.Where(func(c Claim) bool { return c.Directory() == next.Directory() }) {
			if c.Abandoned.After(next.Abandoned) {
				next.Abandoned = c.Abandoned
			}
		}
		return next, use.Running || next.Since.After(next.Abandoned)
	}
	old := own[at]
	if old.Released {
		next.Abandoned, next.Served, next.Local = old.Abandoned, old.Served || next.Served, old.Local || next.Local
		return next, use.Running && !old.Superseded || next.Since.After(old.Abandoned)
	}
	renewed := old
	renewed.Served, renewed.Empty, renewed.Local = old.Served || next.Served, old.Empty && next.Empty, old.Local || next.Local
	renewed.Changed, renewed.Role = cmp.Or(next.Changed, old.Changed), next.Role
	ranElsewhere := func(c Claim) bool { return c.Since.After(old.Since) && c.Since.Before(next.Since) }
	returned := old.TakenOver && next.Since.After(old.Since) && use.Running || slices.ContainsFunc(own, ranElsewhere)
	if next.Served && returned {
		renewed.Since, renewed.TakenOver = next.Since, false
	}
	return renewed, renewed != old
}

// maxUnused bounds the claims of a stack whose services get a new directory with each release.
const maxUnused = 64

// Obsolete returns those of a stack's unused claims that are not worth keeping. Abandoned files are still on
// their node, and only their claim keeps a renamed service from taking them for its data.
func (l Claims) Obsolete() Claims {
	kept := l.Where(func(c Claim) bool { return !c.Empty })
	slices.SortStableFunc(kept, func(a, b Claim) int { return b.Since.Compare(a.Since) })
	return append(l.Where(func(c Claim) bool { return c.Empty }), kept[min(len(kept), maxUnused):]...)
}
