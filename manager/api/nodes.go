package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	oneNode struct {
		Node string `path:"node" maxLength:"255" doc:"node ID, ID prefix or hostname"`
	}
	onNode[T any] struct {
		Node string `path:"node" maxLength:"255" doc:"node ID, ID prefix or hostname"`
		Body T
	}
	availabilityBody struct {
		Availability string `json:"availability" enum:"active,paused,drained"`
		KeepVolumes  bool   `json:"keepVolumes,omitempty" doc:"a drain stops the replicas that have volumes instead of moving them"`
	}
	roleBody struct {
		Role string `json:"role" enum:"worker,manager"`
	}
	labelBody struct {
		Set    map[string]string `json:"set,omitempty" maxProperties:"1000"`
		Remove []string          `json:"remove,omitempty" maxItems:"1000"`
	}
)

func (s *Server) nodeRoutes(to router) {
	add(to, reading("list-nodes", "/v1/nodes", "List nodes"), s.listNodes)
	add(to, reading("get-node", "/v1/nodes/{node}", "Get a node by ID or hostname"), s.getNode)
	add(to, reading("get-peers", "/v1/nodes/{node}/peers", "Query a node for its WireGuard peers on encrypted networks"), s.getPeers)
	add(to, acting("set-availability", "/v1/nodes/{node}/availability", "Drain, pause or activate a node"), s.setAvailability)
	add(to, acting("set-role", "/v1/nodes/{node}/role", "Promote or demote a node"), s.setRole)
	add(to, acting("label-node", "/v1/nodes/{node}/labels", "Update the node.labels used by placement constraints"), s.labelNode)
	add(to, huma.Operation{
		OperationID: "remove-node", Method: http.MethodDelete, Path: "/v1/nodes/{node}",
		Summary: "Remove a node and revoke its certificate", DefaultStatus: http.StatusOK,
	}, s.removeNode)
}

func (s *Server) listNodes(ctx context.Context, _ *none) (*body[[]Node], error) {
	return answer(s.snapshot(ctx).NodesOf(s.leader()))
}

func (s *Server) getNode(ctx context.Context, in *struct {
	Node        string   `path:"node" maxLength:"255" doc:"node ID, ID prefix or hostname"`
	KeepVolumes bool     `query:"keepVolumes" doc:"describe a drain that moves no volumes"`
	With        []string `query:"with" maxItems:"1000" doc:"describe a drain of these nodes too, which therefore take no volumes"`
}) (*body[Node], error) {
	named, err := s.node(in.Node)
	if err != nil {
		return nil, err
	}
	snapshot := s.snapshot(ctx)
	for _, node := range snapshot.NodesOf(s.leader()) {
		if node.ID == string(named.ID) {
			node.Waits = snapshot.DrainWaits(named.ID, s.nodeIDs(in.With))
			node.MustStop = s.nodes().MustStop(ctx, named.ID)
			if !in.KeepVolumes {
				node.Moves, node.MustStop = s.nodes().PlanDrainMoves(ctx, named.ID, s.nodeIDs(in.With), node.MustStop)
			}
			node.KeepRunning = s.nodes().KeepRunning(ctx, named.ID, node.MustStop)
			node.LeftBehind = s.nodes().LeftBehind(ctx, named.ID, node.MustStop)
			return answer(node)
		}
	}
	return nil, noNode(in.Node)
}

// nodeIDs returns the IDs of those of the named nodes that exist.
func (s *Server) nodeIDs(names []string) (ids []swarm.NodeID) {
	for _, name := range names {
		if node, err := s.node(name); err == nil {
			ids = append(ids, node.ID)
		}
	}
	return ids
}

// peersTime is how long a node may take to report its peers.
const peersTime = 2 * time.Second

// getPeers asks the node itself. One that is not there reaches nobody.
func (s *Server) getPeers(ctx context.Context, in *oneNode) (*body[[]Peer], error) {
	node, err := s.node(in.Node)
	if err != nil {
		return nil, err
	}
	peers := []Peer{}
	if node.State != swarm.NodeReady || s.Streams == nil {
		return answer(peers)
	}
	ctx, cancel := context.WithTimeout(ctx, peersTime)
	defer cancel()
	ends, err := s.Streams.FarEnds(ctx, node.ID)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, Fail(http.StatusGatewayTimeout, fmt.Sprintf("%s did not report its peers within %s", in.Node, peersTime),
			"check the daemon log on that node: journalctl -u gitswarm")
	case err != nil:
		return nil, Unavailable(err.Error(), "")
	}
	all := s.View().Nodes()
	for _, end := range ends {
		peers = append(peers, peerAt(end, all))
	}
	return answer(peers)
}

func peerAt(end swarm.WireGuardPeer, all []swarm.Node) Peer {
	peer := Peer{
		Node: string(end.Node), Endpoint: end.Endpoint, Edition: end.Edition, Handshake: optionalTime(end.Handshake),
		Received: end.Received, Sent: end.Sent,
	}
	if at := slices.IndexFunc(all, func(n swarm.Node) bool { return n.ID == end.Node }); at >= 0 {
		peer.Hostname = all[at].Description.Hostname
	}
	return peer
}

func noNode(name string) error {
	return NotFound(fmt.Sprintf("node %q not found", name), "run `gitswarm node ls` to list nodes")
}

func nodeNamed(nodes []swarm.Node, name string) (swarm.Node, error) {
	for _, fits := range []func(swarm.Node) bool{
		func(n swarm.Node) bool { return string(n.ID) == name },
		func(n swarm.Node) bool { return n.Description.Hostname == name },
		func(n swarm.Node) bool { return strings.HasPrefix(string(n.ID), name) },
	} {
		var found []swarm.Node
		for _, node := range nodes {
			if name != "" && fits(node) {
				found = append(found, node)
			}
		}
		switch len(found) {
		case 0:
			continue
		case 1:
			return found[0], nil
		}
		var ids []string
		for _, node := range found {
			ids = append(ids, string(node.ID))
		}
		return swarm.Node{}, Conflict(fmt.Sprintf("%q matches %d nodes", name, len(found)), "use a node ID: "+status.FirstFew(ids))
	}
	return swarm.Node{}, noNode(name)
}

// onNode carries out an act on a node and says what was done.
func (s *Server) onNode(name, text string, act func(swarm.NodeID) error) (*body[Done], error) {
	node, err := s.node(name)
	if err != nil {
		return nil, err
	}
	if err := act(node.ID); err != nil {
		return nil, err
	}
	shown := node.Description.Hostname
	if shown == "" {
		shown = string(node.ID)
	}
	return answer(Done{Text: fmt.Sprintf(text, shown)})
}

func (s *Server) setAvailability(ctx context.Context, in *onNode[availabilityBody]) (*body[Done], error) {
	wanted := swarm.Availability(in.Body.Availability)
	text := "%s is active and accepts tasks again"
	switch wanted {
	case swarm.NodeDrained:
		text = "draining %s: its tasks are moved one at a time; run `gitswarm node ps %[1]s` to see progress"
	case swarm.NodePaused:
		text = "%s is paused: it keeps its tasks and gets no new ones"
	}
	var moves []string
	done, err := s.onNode(in.Node, text, func(node swarm.NodeID) error {
		if wanted == swarm.NodeDrained {
			if in.Body.KeepVolumes {
				return s.nodes().DrainKeepingVolumes(ctx, node, access.By(ctx))
			}
			moves = s.nodes().MoveVolumesOff(ctx, node, access.By(ctx))
		}
		err := s.Nodes.SetAvailability(ctx, node, wanted, access.By(ctx))
		if err != nil || wanted == swarm.NodeDrained {
			return err
		}
		return s.nodes().CancelDrainMoves(ctx, node, access.By(ctx))
	})
	if err != nil {
		return nil, err
	}
	done.Body.Text = strings.Join(append([]string{done.Body.Text}, moves...), "\n  ")
	return done, nil
}

func (s *Server) setRole(ctx context.Context, in *onNode[roleBody]) (*body[Done], error) {
	text := "promoting %s to manager"
	if in.Body.Role == swarm.RoleWorker {
		text = "demoting %s to worker"
	}
	return s.onNode(in.Node, text, func(node swarm.NodeID) error {
		return s.Nodes.SetRole(ctx, node, in.Body.Role, access.By(ctx))
	})
}

// maxLabel bounds the name and the value of a label.
const maxLabel = 1024

func (s *Server) labelNode(ctx context.Context, in *onNode[labelBody]) (*body[Done], error) {
	if len(in.Body.Set)+len(in.Body.Remove) == 0 {
		return nil, Invalid("no labels specified", "gitswarm node label NODE zone=eu disk-")
	}
	for name, value := range in.Body.Set {
		if name == "" || len(name) > maxLabel || len(value) > maxLabel || strings.ContainsAny(name, " =!") {
			return nil, Invalid(fmt.Sprintf("invalid label %q", name), "use NAME=VALUE, with no spaces in the name")
		}
		if slices.Contains(in.Body.Remove, name) {
			return nil, Invalid(fmt.Sprintf("label %q is both set and removed", name), "either set it or remove it")
		}
	}
	return s.onNode(in.Node, "updated the labels of %s; tasks whose constraints no longer match will be moved", func(node swarm.NodeID) error {
		return s.Nodes.Label(ctx, node, in.Body.Set, in.Body.Remove, access.By(ctx))
	})
}

func (s *Server) removeNode(ctx context.Context, in *struct {
	Node  string `path:"node" maxLength:"255" doc:"node ID, ID prefix or hostname"`
	Force bool   `query:"force" doc:"remove the node even if it is not down"`
}) (*body[Done], error) {
	var warnings []string
	done, err := s.onNode(in.Node, "removed %s from the cluster and revoked its certificate", func(node swarm.NodeID) error {
		snap := s.snapshot(ctx)
		warnings = append(snap.RemovalWarnings(node), snap.HostDirectoryWarnings(node, records(s.View()).HostDirectories())...)
		err := s.Nodes.RemoveNode(ctx, node, in.Force, access.By(ctx))
		if volumes := snap.VolumesOn(node); errors.Is(err, control.ErrNodeIsUp) && len(volumes) > 0 {
			return strandsVolumes("node "+snap.Hostname(node)+" is not down, and", node, volumes, "gitswarm node rm --force "+string(node))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, warning := range warnings {
		done.Body.Text += "\nwarning: " + warning
	}
	return done, nil
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
