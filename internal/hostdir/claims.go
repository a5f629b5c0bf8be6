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
}

// Key identifies a claim. The keys of a stack's claims begin with its name and a slash.
func (c Claim) Key() string {
	return string(c.Service) + "\x00" + strconv.Itoa(c.Slot) + "\x00" + c.Path + "\x00" + string(c.Node)
}

// HasData reports whether the directory has had files that nobody has given up.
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

// Home returns the claim that says where a replica's data is. That is its own, or else that of a service
// which wrote its data directory and no longer does, as before a rename or a move to another stack.
func (l Claims) Home(id swarm.ServiceID, slot int, service *swarm.Service, writes func(Claim) bool) (Claim, bool) {
	if own, found := l.Of(id, slot).To(Mounts(service)...).Newest(); found {
		return own, true
	}
	return l.To(service.DataDirectories()...).Where(func(c Claim) bool { return c.Slot == slot && !writes(c) }).Newest()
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
	Task  *swarm.Task
	Path  string
	Empty bool // see Claim.Empty
}

func (u Use) claim() Claim {
	t := u.Task
	return Claim{
		Node: t.Node, Path: u.Path, Service: t.Service, Slot: t.Slot, Since: t.Created, Served: !t.Status.Healthy.IsZero(), Empty: u.Empty,
	}
}

// Runs reports whether a task's container may be writing its host directories.
func Runs(t *swarm.Task) bool { return t.Status.State.Running() && t.Status.MissingDirectory == "" }

// Observe returns what the uses of directories add to the claims. writes reports whether a claim's service
// still has its directory. Observing the same uses again changes nothing.
func (l Claims) Observe(uses []Use, writes func(Claim) bool) (update Update) {
	for _, use := range latest(uses) {
		next, changed := l.after(use)
		if !changed {
			continue
		}
		update.Put = append(update.Put, next)
		// A node starts a task with another DataNode only if it has the files, so the directory is shared.
		update.Drop = append(update.Drop, l.Where(func(c Claim) bool {
			failedOver := c.Service == next.Service && c.Slot == next.Slot && c.Node == use.Task.DataNode && c.Node != next.Node
			takenOver := c.Service != next.Service && c.Node == next.Node && c.Since.Before(next.Since)
			return next.Served && c.Path == next.Path && (failedOver || takenOver && !writes(c))
		})...)
	}
	update.Put = update.Put.Where(func(c Claim) bool {
		return !slices.ContainsFunc(update.Drop, func(d Claim) bool { return d.Key() == c.Key() })
	})
	return update
}

// latest returns the newest use of each directory by each replica. Those that have served come first.
func latest(uses []Use) (found []Use) {
	type key struct {
		replica swarm.Replica
		path    string
	}
	unserved := func(u Use) int {
		if u.Task.Status.Healthy.IsZero() && u.Task.Run == nil {
			return 1
		}
		return 0
	}
	seen := make(map[key]bool)
	for _, use := range slices.SortedStableFunc(slices.Values(uses), func(a, b Use) int {
		return cmp.Or(unserved(a)-unserved(b), b.Task.Created.Compare(a.Task.Created))
	}) {
		if k := (key{use.Task.Replica(), use.Path}); !seen[k] {
			seen[k], found = true, append(found, use)
		}
	}
	return found
}

// after returns the claim that a use makes or renews, and whether that differs from the recorded one.
func (l Claims) after(use Use) (next Claim, changed bool) {
	next = use.claim()
	replica := l.Of(next.Service, next.Slot).Where(func(c Claim) bool { return c.Path == next.Path })
	at := slices.IndexFunc(replica, func(c Claim) bool { return c.Node == next.Node })
	if at < 0 {
		succeeded := func(c Claim) bool { return c.Directory() == next.Directory() && c.Served && c.Since.After(next.Since) }
		for _, c := range l.Where(func(c Claim) bool { return c.Directory() == next.Directory() && c.Abandoned.After(next.Abandoned) }) {
			next.Abandoned = c.Abandoned
		}
		return next, Runs(use.Task) || !slices.ContainsFunc(l, succeeded) && next.Since.After(next.Abandoned)
	}
	old := replica[at]
	if old.Released {
		next.Abandoned, next.Served = old.Abandoned, old.Served || next.Served
		return next, Runs(use.Task) || next.Since.After(old.Abandoned)
	}
	returned := next.Slot != 0 && slices.ContainsFunc(replica, func(c Claim) bool { return c.Since.After(old.Since) && c.Since.Before(next.Since) })
	renewed := old
	if renewed.Served, renewed.Empty = old.Served || next.Served, old.Empty && next.Empty; returned {
		renewed.Since = next.Since
	}
	return renewed, renewed != old
}
