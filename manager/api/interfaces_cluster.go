package api

import (
	"context"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Nodes changes what operators say of machines. A refusal's text says why.
type Nodes interface {
	SetAvailability(ctx context.Context, node swarm.NodeID, availability swarm.Availability, by string) error
	// SetRole promotes to swarm.RoleManager or demotes to swarm.RoleWorker. The
	// last manager, and one without whom the rest would have no quorum, stay.
	SetRole(ctx context.Context, node swarm.NodeID, role, by string) error
	Label(ctx context.Context, node swarm.NodeID, set map[string]string, remove []string, by string) error
	// RemoveNode forgets a node and voids its certificate. One that is not down
	// is refused unless force is set; a manager is refused always.
	RemoveNode(ctx context.Context, node swarm.NodeID, force bool, by string) error
}

// Beginning has the settings of a new cluster.
type Beginning struct {
	Addresses
	Settings swarm.ClusterSettings // zero fields have their defaults
	Autolock bool
	ForceNew bool // this manager alone goes on with its state; the others are forgotten
}

// Begun is a cluster that began.
type Begun struct {
	Cluster   string
	Node      swarm.NodeID
	Address   string // host:port that other machines dial
	UnlockKey string // with autolock: it is shown once and stored nowhere
}

// Joining is how a machine joins a cluster.
type Joining struct {
	Addresses
	Token        string // its digest names the cluster's authority
	Manager      string // host[:port] of any manager
	Availability swarm.Availability
}

// Restoring is how a cluster begins again from a backup.
type Restoring struct {
	Addresses
	Key    string
	Backup io.Reader

	Rehearsal bool // make an isolated trial copy
}

// Machine is this machine's daemon, in a cluster or not.
type Machine interface {
	Standing() Standing
	Begin(ctx context.Context, beginning Beginning, by string) (Begun, error)
	Join(ctx context.Context, joining Joining, by string) error
	// Leave stops what runs here and forgets the cluster. A manager is refused
	// unless force is set.
	Leave(ctx context.Context, force bool, by string) error
	Unlock(ctx context.Context, key, by string) error
	Restore(ctx context.Context, restoring Restoring, by string) (Begun, error)
}

// Keys are the secrets of a cluster that admins may read. They are never logged.
type Keys interface {
	// JoinToken returns the token of a role; rotated, the old one lets nobody
	// in any more.
	JoinToken(ctx context.Context, role string, rotate bool, by string) (string, error)
	// UnlockKey returns the key that managers need when they start, or an error
	// while autolock is off.
	UnlockKey(ctx context.Context, rotate bool, by string) (string, error)
	// RotateCA begins a new authority and returns once it is in the log;
	// certificates follow by themselves.
	RotateCA(ctx context.Context, by string) error
	// RotateKeys asks the nodes for new keys for encrypted networks. While some
	// still change over to the last ones it is refused.
	RotateKeys(ctx context.Context, by string) error
}

// Upkeep is what an operator does for a cluster as a whole.
type Upkeep interface {
	// Configure returns the unlock key if the change turned autolock on.
	Configure(ctx context.Context, change Change, by string) (unlockKey string, err error)
	// Backup writes the cluster's state and blobs, encrypted with a key that is made
	// from the one given.
	Backup(ctx context.Context, to io.Writer, key string) (missing int, err error)
	// Upgrade replaces the daemons node by node and emits a line for each step.
	// Asked for again, it goes on where it stopped. Error: ErrGoOn.
	Upgrade(ctx context.Context, upgrading Upgrading, by string, emit func(line string) error) error
	// Rebalance moves replicas of a stack, or of every one, to emptier nodes,
	// one at a time. It returns how many of each service have a better node now.
	Rebalance(ctx context.Context, stack swarm.StackName, by string) (map[swarm.ServiceID]int, error)
}

// Users keeps the tokens of people and pipelines.
type Users interface {
	PutToken(ctx context.Context, token swarm.UserToken, by string) error
	DropToken(ctx context.Context, id, by string) error
	LogOut(ctx context.Context, tokens []string, session swarm.Session) error
}

// Managers is what this manager knows of all managers.
type Managers interface {
	Members() []Member // by node
	// Leader is false while none is known.
	Leader() (Member, bool)
	// LastContact is when the leader was last heard of; on the leader it is now.
	LastContact() time.Time
	// Confirm returns nil once View shows all that was acknowledged before.
	Confirm(ctx context.Context) error
}
