package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// put changes a node as an operator does.
func (c *fakeManager) put(node swarm.NodeID, by string, change func(*swarm.Node)) error {
	found, ok := c.store.View().Node(node)
	if !ok {
		return store.ErrNotFound
	}
	change(&found)
	_, err := c.store.Propose(context.Background(), store.Command{At: time.Now(), By: by, PutNode: &found})
	return err
}

func (c *fakeManager) SetAvailability(_ context.Context, node swarm.NodeID, a swarm.Availability, by string) error {
	return c.put(node, by, func(n *swarm.Node) { n.Availability = a })
}

func (c *fakeManager) SetRole(_ context.Context, node swarm.NodeID, role, by string) error {
	if role == swarm.RoleWorker && node == worldNode {
		return api.Conflict("w1 is the last manager: the cluster would be without any", "promote another node first: gitswarm node promote NODE")
	}
	return c.put(node, by, func(n *swarm.Node) { n.Role = role })
}

func (c *fakeManager) Label(_ context.Context, node swarm.NodeID, set map[string]string, remove []string, by string) error {
	return c.put(node, by, func(n *swarm.Node) {
		labels := maps.Clone(n.Labels)
		if labels == nil {
			labels = map[string]string{}
		}
		maps.Copy(labels, set)
		for _, name := range remove {
			delete(labels, name)
		}
		n.Labels = labels
	})
}

func (c *fakeManager) RemoveNode(_ context.Context, node swarm.NodeID, force bool, by string) error {
	found, _ := c.store.View().Node(node)
	if found.State == swarm.NodeReady && !force {
		return api.Conflict(found.Description.Hostname+" is not down", "stop its daemon first, or give --force")
	}
	c.do(store.Command{By: by, RemoveNode: &node})
	return nil
}

func (c *fakeManager) PutToken(_ context.Context, token swarm.UserToken, by string) error {
	c.do(store.Command{By: by, PutToken: &token})
	return nil
}

func (c *fakeManager) DropToken(_ context.Context, id, by string) error {
	c.do(store.Command{By: by, DropToken: &id})
	return nil
}

func (c *fakeManager) LogOut(_ context.Context, tokens []string, session swarm.Session) error {
	c.do(store.Command{LogOut: &store.LogOut{Tokens: tokens, Session: session}})
	return nil
}

func (c *fakeManager) JoinToken(_ context.Context, role string, rotate bool, by string) (string, error) {
	cluster, _ := c.store.View().Cluster()
	if rotate {
		cluster.Tokens.Worker += "0"
		c.do(store.Command{By: by, PutCluster: &cluster})
	}
	if role == swarm.RoleManager {
		return cluster.Tokens.Manager, nil
	}
	return cluster.Tokens.Worker, nil
}

func (c *fakeManager) UnlockKey(context.Context, bool, string) (string, error) {
	cluster, _ := c.store.View().Cluster()
	return string(cluster.UnlockKey), nil
}

func (c *fakeManager) RotateCA(context.Context, string) error {
	c.alterAuthority(func(a swarm.Authority) (swarm.Authority, error) { return identity.Rotate(a, "c1", time.Now()) })
	return nil
}

func (c *fakeManager) RotateKeys(context.Context, string) error { return nil }

func (c *fakeManager) Configure(_ context.Context, change api.Change, by string) (key string, err error) {
	cluster, _ := c.store.View().Cluster()
	if change.Autolock != nil && *change.Autolock {
		key = "GSKEY-1-made"
		cluster.UnlockKey = []byte(key)
	}
	cluster.Settings.KV = change.KV.Apply(cluster.Settings.KV)
	if change.CertExpiry != nil {
		cluster.Settings.CertExpiry = *change.CertExpiry
	}
	if change.ConduitPort != nil {
		cluster.Settings.ConduitPort = *change.ConduitPort
	}
	if change.Login != nil {
		cluster.Settings.Login = *change.Login
	}
	if change.Policies != nil {
		cluster.Settings.Policies = *change.Policies
	}
	if change.CommitSigners != nil {
		cluster.Settings.CommitSigners = *change.CommitSigners
	}
	if change.HTTPNodes != nil {
		cluster.Settings.HTTPNodes = *change.HTTPNodes
	}
	if change.TraefikLabels != nil {
		cluster.Settings.TraefikLabels = *change.TraefikLabels
	}
	if change.Balancers != nil {
		cluster.Settings.Balancers = *change.Balancers
	}
	_, err = c.store.Propose(context.Background(), store.Command{At: time.Now(), By: by, PutCluster: &cluster})
	return key, err
}

// Backup is the key and a line.
func (c *fakeManager) Backup(_ context.Context, to io.Writer, key string) (missing int, err error) {
	if strings.HasPrefix(key, "unlucky") {
		_, _ = io.WriteString(to, "half of ")
		return 0, errors.New("back up: no space left on device")
	}
	_, err = fmt.Fprintf(to, "%s\nbackup", key)
	return strings.Count(key, "lost"), err
}

func (c *fakeManager) Upgrade(_ context.Context, upgrading api.Upgrading, _ string, emit func(string) error) error {
	switch {
	case upgrading.Binary == "/skips":
		return api.Conflict("v0.5 skips v0.4", "upgrade to v0.4 first")
	case upgrading.Check:
		return emit("w1 would get v0.5")
	case !c.handedOver.Swap(true):
		return errors.Join(emit("w2 runs v0.5"), emit("w1 hands over"), api.ErrGoOn)
	}
	return errors.Join(emit("w2 runs v0.5"), emit("w1 runs v0.5"))
}

func (c *fakeManager) Rebalance(_ context.Context, stack swarm.StackName, _ string) (map[swarm.ServiceID]int, error) {
	if stack == "" {
		return nil, nil
	}
	return map[swarm.ServiceID]int{swarm.NewServiceID(stack, "web"): 2, swarm.NewServiceID(stack, "api"): 1}, nil
}

// machine is the daemon's place in a world: scripts set it, and commands move
// it.
type fakeMachine struct {
	mu       sync.Mutex
	standing api.Standing
	asked    string // the last request, as text
}

func (m *fakeMachine) Standing() api.Standing {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.standing
}

func (m *fakeMachine) become(membership api.Membership, asked string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked = asked
	m.standing = api.Standing{Membership: membership}
	if membership != api.InNone {
		m.standing.Cluster, m.standing.Node, m.standing.Managers = "c1", worldNode, []string{"10.0.0.1:2377"}
	}
}

func (m *fakeMachine) Begin(_ context.Context, b api.Beginning, _ string) (api.Begun, error) {
	m.become(api.IsManager, fmt.Sprintf("begin %s pool=%v expiry=%v new=%v", b.Advertise, b.Settings.AddressPool, b.Settings.CertExpiry, b.ForceNew))
	begun := api.Begun{Cluster: "c1", Node: worldNode, Address: b.Advertise + ":2377"}
	if b.Autolock {
		begun.UnlockKey = "GSKEY-1-begun"
	}
	return begun, nil
}

func (m *fakeMachine) Join(_ context.Context, j api.Joining, _ string) error {
	if j.Token != "GSTKN-1-good" {
		return api.Fail(403, "join "+j.Manager+": the token is not the cluster's", "gitswarm node join-token worker shows it on a manager")
	}
	m.become(api.IsWorker, fmt.Sprintf("join %s %s", j.Manager, j.Availability))
	return nil
}

func (m *fakeMachine) Leave(_ context.Context, force bool, _ string) error {
	if m.Standing().Membership == api.IsManager && !force {
		return api.Conflict("this machine is a manager", "gitswarm node demote it first, or give --force")
	}
	m.become(api.InNone, "leave")
	return nil
}

func (m *fakeMachine) Unlock(_ context.Context, key, _ string) error {
	if key != "GSKEY-1-begun" {
		return api.Fail(403, "unlock: the key is wrong", "")
	}
	m.become(api.IsManager, "unlock")
	return nil
}

func (m *fakeMachine) Restore(_ context.Context, r api.Restoring, _ string) (api.Begun, error) {
	data, err := io.ReadAll(r.Backup)
	if err != nil {
		return api.Begun{}, err
	}
	key, content, _ := strings.Cut(string(data), "\n")
	if key != r.Key || content != "backup" {
		return api.Begun{}, api.Invalid("restore: the key does not fit, or the file is damaged", "")
	}
	m.become(api.IsManager, "restore "+r.Advertise)
	return api.Begun{Cluster: "c1", Node: worldNode, Address: r.Advertise + ":2377"}, nil
}
