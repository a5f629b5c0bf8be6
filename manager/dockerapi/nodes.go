package dockerapi

import (
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

func findNode(r *request, ref string) (swarm.Node, error) {
	return find("node", ref, r.view().Nodes(),
		func(n swarm.Node) string { return translate.NodeID(n.ID) }, func(n swarm.Node) string { return n.Description.Hostname })
}

func (s *Server) listNodes(r *request) (any, error) {
	f := r.filters
	if err := f.validateKeys("id", "name", "label", "node.label", "role", "membership"); err != nil {
		return nil, err
	}
	if err := f.validateValues("role", swarm.RoleManager, swarm.RoleWorker); err != nil {
		return nil, err
	}
	if err := f.validateValues("membership", "accepted", "pending"); err != nil {
		return nil, err
	}
	list, toDocker := rawList{}, r.manager.nodeTranslator()
	for _, node := range r.view().Nodes() {
		if f.prefix("id", translate.NodeID(node.ID)) && f.prefix("name", node.Description.Hostname) && f.exact("role", node.Role) &&
			f.labels("label", node.Description.Labels) && f.labels("node.label", node.Labels) && f.exact("membership", "accepted") {
			list = append(list, encode(toDocker(node)))
		}
	}
	return list, nil
}

func (s *Server) inspectNode(r *request) (any, error) {
	node, err := findNode(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return r.manager.nodeTranslator()(node), nil
}

// nodeTranslator returns a function that translates nodes using the current Raft membership.
func (m *LocalManager) nodeTranslator() func(swarm.Node) any {
	leader, members := m.leader(), map[swarm.NodeID]api.Member{}
	for _, member := range m.Managers.Members() {
		members[member.Node] = member
	}
	cluster, _ := m.View().Cluster()
	trust := translate.TLSInfo(cluster.Authority)
	return func(node swarm.Node) any {
		member, ok := members[node.ID]
		if !ok {
			return translate.Node(node, nil, trust)
		}
		// Only the leader knows which managers are reachable. Followers fall back to the node's
		// state.
		reachable := member.Reachable || leader != m.Node && node.State == swarm.NodeReady
		return translate.Node(node, &translate.ManagerFacts{Leader: node.ID == leader, Reachable: reachable, Address: member.Address}, trust)
	}
}
