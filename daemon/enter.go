package daemon

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// enterPatience is how long a machine that begins a cluster, joins one or is
// unlocked has to be what it became.
const enterPatience = 30 * time.Second

// agentPatience is how long a cluster's first machine has to be listed as its
// node, so that the next command finds it.
const agentPatience = 5 * time.Second

// Standing is what this machine is.
func (d *daemon) Standing() api.Standing {
	now, _ := d.membership()
	s := api.Standing{Membership: api.InNone, Node: now.node(), Managers: now.place.Managers}
	switch {
	case now.locked:
		s.Membership = api.IsLocked
	case now.self == nil || now.left:
	case now.removed:
		s.Membership = api.IsRemoved
	case !now.manages():
		s.Membership = api.IsWorker
	case d.manager() == nil:
		s.Membership, s.Why = api.IsJoining, "its manager is starting"
		if err := d.whyStuck(); err != nil {
			s.Why, s.Failed = "its manager failed to start: "+err.Error(), true
		}
	default:
		s.Membership = api.IsManager
	}
	if now.self != nil {
		s.Cluster = now.self.Peer().Cluster
	}
	return s
}

// place is what the daemon's flags say of where this node is.
func (c Config) place() place {
	return place{Listen: c.Listen, Advertise: c.Advertise, DataPath: c.DataPath, Given: c.Advertise != ""}
}

// placed lets a request's addresses go before the flags'. Without any, other
// nodes are told the address of the route toward one of them.
func (d *daemon) placed(a api.Addresses, toward string) (place, error) {
	p, flags := d.config.place(), d.config.place()
	p.Flags = &flags
	if a.Listen != "" {
		p.Listen = a.Listen
	}
	if a.Advertise != "" {
		p.Advertise, p.Given = a.Advertise, true
	}
	if a.DataPath != "" {
		p.DataPath = a.DataPath
	}
	if _, _, err := net.SplitHostPort(p.Advertise); p.Listen == "" && err != nil { // nobody named a port
		p.Listen = ":" + defaultManagerPort()
	}
	return p.settle(toward)
}

// requireNoCluster refuses what only a machine in no cluster may do. What an attempt
// left behind that did not get far goes: it is of another cluster.
func (d *daemon) requireNoCluster() error {
	now, _ := d.membership()
	switch {
	case now.locked:
		return api.Conflict("this node is a locked manager", "gitswarm cluster unlock")
	case now.self != nil:
		return api.Conflict("this node is already in a cluster", "gitswarm status shows the cluster; gitswarm leave removes this node from it")
	}
	return d.config.removeManager()
}

// Begin makes this machine the first manager of a new cluster.
func (d *daemon) Begin(ctx context.Context, b api.Beginning, _ string) (api.Begun, error) {
	d.turn.Lock()
	defer d.turn.Unlock()
	if b.ForceNew {
		return d.forceNew(ctx)
	}
	if err := d.requireNoCluster(); err != nil {
		return api.Begun{}, err
	}
	if err := runtime.Check(ctx, d.config.containers()); err != nil {
		return api.Begun{}, fmt.Errorf("create cluster: %w", err)
	}
	if b.Settings.Local { // its only node has to run the containers
		if err := d.config.host().Ready(ctx); err != nil {
			return api.Begun{}, fmt.Errorf("%w: %w", runtime.ErrMissing, err)
		}
	}
	if b.Settings.DataPort == 0 {
		b.Settings.DataPort = dataPort()
	}
	b.Settings.RollbackOnErrors = true // not the zero value, so that upgraded and restored clusters keep their behavior
	if err := cluster.CheckSettings(b.Settings); err != nil {
		return api.Begun{}, fmt.Errorf("create cluster: %w", err)
	}
	place, err := d.placed(b.Addresses, "")
	if err != nil {
		return api.Begun{}, fmt.Errorf("create cluster: %w", err)
	}
	now, err := d.found(place, "", b.Settings)
	if err != nil {
		return api.Begun{}, fmt.Errorf("create cluster: %w", err)
	}
	d.become(now)
	return d.begun(ctx, b.Autolock)
}

// begun waits until the cluster's first manager leads.
func (d *daemon) begun(ctx context.Context, autolock bool) (api.Begun, error) {
	ctx, cancel := context.WithTimeout(ctx, enterPatience)
	defer cancel()
	running, err := d.awaitManager(ctx)
	if err != nil {
		return api.Begun{}, err
	}
	cluster, err := running.awaitCluster(ctx)
	if err != nil {
		return api.Begun{}, err
	}
	now, _ := d.membership()
	begun := api.Begun{Cluster: cluster.ID, Node: now.node(), Address: running.address}
	if autolock {
		on := true
		begun.UnlockKey, err = running.Leader.Configure(ctx, api.Change{Autolock: &on}, "")
	}
	listed, stop := context.WithTimeout(ctx, agentPatience)
	defer stop()
	_ = running.await(listed, func(view *store.View) bool { // a machine whose agent can't start has a cluster all the same
		_, known := view.Node(now.node())
		return known
	})
	return begun, err
}

// Join makes this machine a member of a cluster: what it becomes is the
// token's to say.
func (d *daemon) Join(ctx context.Context, j api.Joining, _ string) error {
	d.turn.Lock()
	defer d.turn.Unlock()
	if err := d.requireNoCluster(); err != nil {
		return err
	}
	if err := runtime.Check(ctx, d.config.containers()); err != nil {
		return fmt.Errorf("join cluster: %w", err)
	}
	now, err := d.join(ctx, j)
	if err != nil {
		return fmt.Errorf("join cluster: %w", err)
	}
	d.become(now)

	ctx, cancel := context.WithTimeout(ctx, enterPatience)
	defer cancel()
	return d.awaitMember(ctx)
}

func (d *daemon) join(ctx context.Context, j api.Joining) (membership, error) {
	token, err := identity.ParseToken(j.Token)
	if err != nil {
		return membership{}, err
	}
	first, err := managerAddress(j.Manager)
	if err != nil {
		return membership{}, err
	}
	place, err := d.placed(j.Addresses, first)
	if err != nil {
		return membership{}, err
	}
	description := describe(nil, d.config.Offer, d.config.Log)
	description.Address, description.DataPath = place.Advertise, place.dataPath()
	key, answer, err := d.config.apply(ctx, first, token, wire.JoinRequest{Description: description, Availability: j.Availability})
	if err != nil {
		return membership{}, err
	}
	place.Managers = append([]string{first}, slices.DeleteFunc(answer.Managers, func(m string) bool { return m == first })...)

	var keyring *seal.Keyring
	if answer.Role == swarm.RoleManager {
		if keyring, err = openKeyring(d.config.keysFile()); err != nil {
			return membership{}, err
		}
	}
	now, err := d.settleIn(place, keyring, key, answer.Chain, answer.Trust)
	if err == nil {
		err = os.RemoveAll(d.config.requestFile())
	}
	return now, err
}

// apply asks a manager to let this machine in, and returns the key that the
// certificate is of. A node that was removed before it had its answer joins as
// another one.
func (c Config) apply(ctx context.Context, manager string, token identity.Token, r wire.JoinRequest) (key []byte, answer wire.Joined, err error) {
	for again := true; ; again = false {
		if key, r.CSR, err = c.request(); err != nil {
			return nil, answer, err
		}
		if answer, err = wire.Join(ctx, manager, token, r); !wire.Removed(err) || !again {
			return key, answer, err
		}
		if err := os.Remove(c.requestFile()); err != nil {
			return nil, answer, fmt.Errorf("delete the key of a removed node: %w", err)
		}
	}
}

// request is the key that this machine joins with, and what asks for its
// certificate. It lies on the disk until the machine has that: one that asks
// again, because it crashed or the answer was lost, is the same node to the
// cluster.
func (c Config) request() (key, csr []byte, err error) {
	kept, err := os.ReadFile(c.requestFile())
	if block, rest := pem.Decode(kept); err == nil && block != nil {
		return kept[:len(kept)-len(rest)], rest, nil
	}
	if key, csr, err = identity.NewRequest(); err != nil {
		return nil, nil, err
	}
	return key, csr, atomicfile.WriteFile(c.requestFile(), slices.Concat(key, csr))
}

// awaitMember waits until this machine's manager knows the cluster, where it
// has one. A worker's agent needs no waiting for.
func (d *daemon) awaitMember(ctx context.Context) error {
	if now, _ := d.membership(); !now.manages() {
		return nil
	}
	m, err := d.awaitManager(ctx)
	if err == nil {
		_, err = m.awaitCluster(ctx)
	}
	return err
}

// Unlock opens a locked manager's keys.
func (d *daemon) Unlock(ctx context.Context, text, _ string) error {
	d.turn.Lock()
	defer d.turn.Unlock()
	key, err := seal.ParseUnlockKey(text)
	if err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	now, _ := d.membership()
	keyring, err := seal.Open(d.config.keysFile(), key)
	if err != nil {
		return fmt.Errorf("unlock: %w (if the key was rotated while this manager was offline, use the earlier key)", err)
	}
	if now, err = d.readIdentity(now.place, keyring); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	d.become(now)
	if !now.manages() { // it was demoted, and crashed before it had let go of its keys
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, enterPatience)
	defer cancel()
	_, err = d.awaitManager(ctx)
	return err
}

// renew gets a certificate of the role that the cluster gives this machine
// now, from any manager.
func (d *daemon) renew(ctx context.Context) error {
	asking, abort := context.WithCancel(ctx)
	defer abort()
	done := make(chan struct{})
	defer close(done)
	d.turn.Lock()
	defer d.turn.Unlock()
	d.abortRenewal.Store(new(func() { abort(); <-done }))
	now, _ := d.membership()
	if now.self == nil {
		return nil
	}
	before := now.self.Peer().Role
	err := d.askManagers(now, func(address string) error {
		ctx, cancel := context.WithTimeout(asking, askTime)
		defer cancel()
		return wire.Renew(ctx, now.self, address)
	})
	if err != nil {
		return err
	}
	if role := now.self.Peer().Role; role != before {
		d.config.Log.Info("role changed", "from", before, "to", role)
	}
	return d.takeRole(ctx, now)
}

// takeRole makes this machine what its certificate says. What does not succeed
// the next renewal tries again.
func (d *daemon) takeRole(ctx context.Context, now membership) error {
	d.become(now)
	if now.fits() {
		return nil
	}
	if err := d.awaitNoManager(ctx); err != nil {
		return fmt.Errorf("change role: %w", err)
	}
	now, err := d.matchKeysToRole(now)
	if err != nil {
		return fmt.Errorf("change role: %w", err)
	}
	d.become(now)
	return nil
}

// askTime is how long one manager has to answer before the next is asked.
const askTime = 5 * time.Second

// askManagers asks one manager after the other, this machine's own first and those that
// are away last, until one has done it.
func (d *daemon) askManagers(now membership, ask func(address string) error) error {
	var errs []error
	for _, address := range reachableFirst(d.managers(now)) {
		err := ask(address)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(append(errs, errors.New("no manager responded"))...)
}
