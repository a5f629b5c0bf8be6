package admission

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Crash events share the audit events' ring, because only Command.Audit carries an arbitrary event.
// These limits keep crash loops and hostile nodes from quickly evicting the audit trail.
const (
	crashEventKind       = "crash"
	crashWindow          = 24 * time.Hour
	maxCrashesPerNode    = 10
	maxCrashesPerCluster = 50
)

// crashRecorder implements wire.CrashServer.
type crashRecorder struct {
	Control
	mu sync.Mutex // held from the check of the limits to the write; other managers may still add one each
}

// Crashes returns the service that turns the crash reports of nodes into events.
func (c Control) Crashes() wire.CrashServer { return &crashRecorder{Control: c} }

// RecordCrash adds an event about a process on the peer that has ended unexpectedly. It drops
// duplicates and reports beyond the limits; the node keeps them for `gitswarm doctor`.
func (c *crashRecorder) RecordCrash(ctx context.Context, peer identity.Peer, text string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	view, _, err := c.cluster(ctx)
	if err != nil {
		return err
	}
	node, known := view.Node(peer.Node)
	if !known {
		return unknown(view, peer.Node)
	}
	own, all := 0, 0
	for _, e := range view.Events(0, 0) {
		if e.Kind != crashEventKind || time.Since(e.At) > crashWindow {
			continue
		}
		if all++; e.Node != node.ID {
			continue
		}
		if own++; strings.HasSuffix(e.Text, ": "+text) {
			return nil
		}
	}
	if own >= maxCrashesPerNode || all >= maxCrashesPerCluster {
		c.Log.Warn("too many crashes in one day; adding no event", "node", node.ID, "crash", text)
		return nil
	}
	name := cmp.Or(node.Description.Hostname, string(node.ID))
	event := swarm.Event{Kind: crashEventKind, Node: node.ID, Text: "node " + name + ": " + text}
	if _, err := c.Store.Propose(ctx, store.Command{Audit: &event}); err != nil {
		return fmt.Errorf("record crash on node %s: %w", node.ID, err)
	}
	return nil
}
