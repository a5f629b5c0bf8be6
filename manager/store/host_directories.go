package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

const tableHostDirectories = "host_directories"

// HostDirectories returns all claims to host directories, sorted by service.
func (v *View) HostDirectories() hostdir.Claims {
	return list[hostdir.Claim](v.txn, tableHostDirectories, byID)
}

// HostDirectoriesOf returns the claims that a stack's services have made. The stack may no longer exist.
func (v *View) HostDirectoriesOf(stack swarm.StackName) hostdir.Claims {
	return list[hostdir.Claim](v.txn, tableHostDirectories, byIDPrefix, string(stack)+"/")
}

// updateClaims applies a decision's update. Since it was taken, a node may have been removed or a
// directory abandoned.
func (ch *change) updateClaims(update hostdir.Update) {
	for _, claim := range update.Drop {
		if old, found := get[hostdir.Claim](ch.txn, tableHostDirectories, claim.Key()); found {
			remove(ch.txn, tableHostDirectories, old)
		}
	}
	for _, claim := range update.Put {
		old, _ := get[hostdir.Claim](ch.txn, tableHostDirectories, claim.Key())
		_, isMember := get[swarm.Node](ch.txn, tableNodes, string(claim.Node))
		if (isMember || old.Role.Data) && !old.Abandoned.After(claim.Abandoned) {
			put(ch.txn, tableHostDirectories, claim)
			ch.marks.node(claim.Node)
		}
	}
}

// abandonDirectory releases all claims to a directory.
func (ch *change) abandonDirectory(dir hostdir.Directory) error {
	claims := ch.view().HostDirectories().Where(func(c hostdir.Claim) bool { return c.Directory() == dir })
	if len(claims) == 0 {
		return fmt.Errorf("abandon host directory %s: %w", dir.Path, ErrNotFound)
	}
	var stacks []swarm.StackName
	for _, claim := range claims {
		claim.Abandoned, claim.Released = ch.now, true
		put(ch.txn, tableHostDirectories, claim)
		stacks = append(stacks, claim.Service.Stack())
	}
	ch.excuseRefusals(dir.Node)
	for _, stack := range slices.Compact(stacks) {
		ch.marks.stack(stack)
		text := fmt.Sprintf("host directory %s on %s was abandoned%s and may start empty", dir.Path, ch.hostname(dir.Node), ch.byWhom())
		ch.event(swarm.Event{Kind: "volume", Stack: stack, Node: dir.Node, Text: text})
	}
	ch.marks.node(dir.Node)
	return nil
}

// adoptDirectory makes a directory the newest claim of each service, and abandons the ones that it replaces.
func (ch *change) adoptDirectory(adoption hostdir.Adoption) error {
	dir := adoption.Directory
	claims := ch.view().HostDirectories().Where(func(c hostdir.Claim) bool { return c.Directory() == dir })
	if len(claims) == 0 {
		return fmt.Errorf("adopt host directory %s: %w", dir.Path, ErrNotFound)
	}
	for _, node := range adoption.Replaces {
		_ = ch.abandonDirectory(hostdir.Directory{Node: node, Path: dir.Path}) // a removed node may have no claims
	}
	adopted := hostdir.Claim{Node: dir.Node, Path: dir.Path, Slot: 1, Since: ch.now, Served: true}
	adopted.Abandoned = ch.lastAbandoned(dir)
	for _, claim := range claims {
		adopted.Role = cmp.Or(claim.Role, adopted.Role)
		claim.Superseded = false
		put(ch.txn, tableHostDirectories, claim)
	}
	node, _ := get[swarm.Node](ch.txn, tableNodes, string(dir.Node))
	for _, adopted.Service = range adoption.Services {
		put(ch.txn, tableHostDirectories, adopted)
		ch.marks.stack(adopted.Service.Stack())
		text := fmt.Sprintf("host directory %s on %s was adopted%s for %s", dir.Path, nameOf(node), ch.byWhom(), adopted.Service.Name())
		ch.event(swarm.Event{Kind: "volume", Stack: adopted.Service.Stack(), Node: dir.Node, Text: text})
	}
	ch.marks.node(dir.Node)
	return nil
}

// excuseRefusals ends the backoff of the replicas that other nodes have refused, because their data is on a node.
func (ch *change) excuseRefusals(home swarm.NodeID) {
	for _, t := range values(ch.tasks.all) {
		if t.DataNode == home && t.Node != home && t.Status.State == swarm.TaskRejected && t.Excused == "" {
			t.Excused = "host directory abandoned"
			ch.tasks.put(t)
			ch.marks.stack(t.Service.Stack())
		}
	}
}

// dropClaimsOn forgets the directories of a removed node. Its data stays claimed, so that no service starts without it.
func (ch *change) dropClaimsOn(node swarm.NodeID) {
	for _, claim := range ch.view().HostDirectories() {
		if keeps := claim.Role.Data && claim.HasData(); claim.Node == node && !keeps {
			remove(ch.txn, tableHostDirectories, claim)
		}
	}
}

// renameClaims gives a renamed stack its claims. They replace those of an earlier stack with the new name.
func (ch *change) renameClaims(from, to swarm.StackName) {
	for _, claim := range ch.view().HostDirectoriesOf(from) {
		remove(ch.txn, tableHostDirectories, claim)
		claim.Service = swarm.NewServiceID(to, claim.Service.Name())
		put(ch.txn, tableHostDirectories, claim)
	}
}
