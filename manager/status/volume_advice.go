package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// Advice lists the ways out of a problem.
type Advice struct {
	Options []Option `json:"options" doc:"ordered by the data that they lose, least first"`
}

// Option is one way out of a problem.
type Option struct {
	Kind    string `json:"kind" enum:"wait,failover,restore,adopt,release,place,share,separate"`
	Text    string `json:"text" doc:"what it does and what it costs, or why it is not possible"`
	Command string `json:"command,omitempty" doc:"absent if the option is not possible or needs no command"`
	Action  Action `json:"action,omitzero" required:"false" doc:"the command in structured form; absent if it needs a terminal"`
}

func newOption(kind, text string, next Action) Option {
	return Option{Kind: kind, Text: text, Command: next.command, Action: next}
}

// lostVolumeProblems reports volumes that are in use but on a node that is down or gone.
func (s Snapshot) lostVolumeProblems() []Problem {
	var found []Problem
	var references *ownership.References // usually not needed
	for _, v := range s.Volumes {
		if !v.Current() || v.Node == "" || s.there(v.Node) || !s.isMissed(v) || hostdir.IsVolume(v.ID) { // see lostDirectoryProblems
			continue
		}
		if references == nil {
			references = s.references()
		}
		users := references.Services(v.ID)
		if _, restoring := ownership.Restoring(s.Restores, v.ID); restoring || len(users) == 0 {
			continue
		}
		problem := Problem{
			Code: codeVolumeUnavailable, Subject: s.shown(v.ID), Text: "is on " + s.describeLost(v.Node),
			Stack: users[0].Stack(), Since: s.node(v.Node).Since, Cause: s.lostNodeCause(v.Node),
		}
		if v.Slots != "" && s.hasPeers(v) {
			problem.Text = "the data of " + volumeslots.Describe(v.Slots) + " " + problem.Text
		}
		if s.holdOn(v).Operation == ownership.Failover {
			problem.Code = codeFailoverRunning
			if standby, ok := alternatives(s.copiesOf(v.ID), v).Where(copies.Copy.FailsOver).Newest(); ok {
				problem.Text += "; failing over to " + s.describeCopy(standby)
			}
		} else {
			problem.Advice = &Advice{append(s.waitOptions(v.Node), s.recoveryOptions(v)...)}
		}
		found = append(found, problem)
	}
	return found
}

// isMissed reports whether a replica waits for a lost copy. No replica waits for that of a scaled-away one,
// or for one of the per-node copies of a global service.
func (s Snapshot) isMissed(v swarm.KeptVolume) bool {
	if s.currentVolume(v.ID).Node == v.Node {
		return true
	}
	missing := v.Slots
	for _, other := range s.recordsOf(v.ID) { // an older release may have left one slot with two copies
		if other.Current() && s.there(other.Node) {
			missing = missing.Without(other.Slots)
		}
	}
	r, users := s.usersOf(v.ID)
	if accepted, _ := s.ContentOf(r.Accepted); accepted != nil && r.Rollout.Phase == swarm.PhaseWaiting { // it may add replicas
		users = append(users, mounting(r.Name, accepted.Services, v.ID)...)
	}
	return slices.ContainsFunc(users, func(service swarm.Service) bool {
		return !service.Mode.PerNode() && volumeslots.Wanted(r, service, s.Tasks[r.Name]).Overlaps(missing)
	})
}

// usersOf returns the stack that owns a volume, and its services that mount it.
func (s Snapshot) usersOf(id swarm.VolumeID) (r swarm.StackRecord, users []swarm.Service) {
	r, _ = s.Record(s.owner(id))
	if content, _ := s.ContentOf(Target(r)); content != nil {
		users = mounting(r.Name, content.Services, id)
	}
	return r, users
}

func mounting(stack swarm.StackName, services []swarm.Service, id swarm.VolumeID) []swarm.Service {
	return slices.DeleteFunc(slices.Clone(services), func(service swarm.Service) bool {
		return !slices.Contains(namedVolumes(stack, service.ReplicaWith(stack, id), false), id)
	})
}

// hasPeers reports whether other nodes have a live copy of the same volume, for other replicas.
func (s Snapshot) hasPeers(v swarm.KeptVolume) bool {
	return slices.ContainsFunc(s.recordsOf(v.ID), func(other swarm.KeptVolume) bool { return other.Node != v.Node && other.Current() })
}

func (s Snapshot) node(id swarm.NodeID) swarm.Node {
	if i := slices.IndexFunc(s.Nodes, func(n swarm.Node) bool { return n.ID == id }); i >= 0 {
		return s.Nodes[i]
	}
	return swarm.Node{}
}

// describeLost names a node that is down or gone: "w2, which is down".
func (s Snapshot) describeLost(id swarm.NodeID) string {
	if s.node(id).ID == "" {
		return "a node that has left the cluster"
	}
	return s.Hostname(id) + ", which is down"
}

// waitOptions offers to wait for a lost node, unless it has left the cluster.
func (s Snapshot) waitOptions(node swarm.NodeID) []Option {
	if s.node(node).ID == "" {
		return nil
	}
	return []Option{newOption("wait", "Wait for "+s.Hostname(node)+" if it can come back: no data is lost", inspectNode(s.nodeArgument(node)))}
}

// nodeArgument names a node in a command. A host that has joined again shares its name with its former self.
func (s Snapshot) nodeArgument(id swarm.NodeID) string {
	name := s.Hostname(id)
	if slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool { return n.ID != id && n.Description.Hostname == name }) {
		return string(id)
	}
	return name
}

// recoveryOptions returns the ways to replace a live copy that is lost or faulty: from another copy, or
// finally with an empty volume.
func (s Snapshot) recoveryOptions(v swarm.KeptVolume) []Option {
	list := s.copiesOf(v.ID)
	restores, abandon := s.restoreOptions(list, v), []Option{s.abandonOption(list, v)}
	r, users := s.usersOf(v.ID)
	if at := slices.IndexFunc(users, func(service swarm.Service) bool { return s.isPinned(r, service) }); at >= 0 {
		service := users[at]
		if next, stays := s.nextContent(r).Service(service.Name); stays {
			service = next
		}
		return append(s.unpinOptions(service), postponed(slices.Concat(restores, abandon), service)...)
	}
	possible := slices.ContainsFunc(restores, func(o Option) bool { return o.Command != "" })
	if option, needed := s.roomOption(r, v); needed && possible {
		return slices.Concat([]Option{option}, postponed(restores, users[0]), abandon)
	}
	return append(restores, abandon...)
}

// restoreOptions offers the best copy of each kind, the newest data first. Copies with a defect follow, and
// then the reasons why an expected kind is not on offer.
func (s Snapshot) restoreOptions(list copies.List, v swarm.KeptVolume) (options []Option) {
	others := alternatives(list, v)
	offered := worthOffering(others)
	for _, c := range offered {
		options = append(options, newOption(optionKind(c), s.restoreText(list, v, c), s.restoreAction(list, v, c)))
	}
	if expected := v.Standby.Node != "" || v.Standby.Policy.Interval != 0; expected && !slices.ContainsFunc(offered, copies.Copy.FailsOver) {
		text := "the first sync of the standby copy did not complete"
		if v.Standby.Node != "" && !s.there(v.Standby.Node) {
			text = "the standby copy is on " + s.describeLost(v.Standby.Node)
		}
		options = append(options, Option{Kind: "failover", Text: "Failover is not possible: " + text})
	}
	if len(offered.OfKind(copies.Backup, copies.Window)) == 0 {
		text := "There is no backup to restore"
		if b, ok := completed(others).Newest(); ok {
			text = fmt.Sprintf("Backup %s cannot be restored (%s)", b.ID, s.backupNote(list, b))
		}
		options = append(options, Option{Kind: "restore", Text: text})
	}
	return options
}

// worthOffering returns the newest usable copy of each kind, and the newest backup from before the volume started
// empty. A kind without a usable copy is represented by a doubtful one, because a failed restore changes nothing.
func worthOffering(list copies.List) (offered copies.List) {
	usable := list.Usable()
	doubtful := list.Where(func(c copies.Copy) bool {
		return c.Reachable && (c.Defect == copies.Outdated || c.Defect == copies.FailedDrill || c.Defect == copies.Rejected)
	})
	backup, _ := usable.OfKind(copies.Backup).Newest()
	earlier, hasEarlier := beforeReset(usable, backup).Newest()
	for _, c := range slices.Concat(usable, doubtful) {
		if len(offered.OfKind(c.Kind)) == 0 || hasEarlier && c.ID == earlier.ID {
			offered = append(offered, c)
		}
	}
	return offered
}

// optionKind returns the released name of the option that restores a copy.
func optionKind(c copies.Copy) string {
	switch {
	case c.FailsOver():
		return "failover"
	case c.Kind == copies.Found:
		return "adopt"
	}
	return "restore"
}

func (s Snapshot) restoreText(list copies.List, v swarm.KeptVolume, c copies.Copy) string {
	text := "Restore " + s.describeCopy(c)
	switch {
	case c.FailsOver():
		text = "Fail over to " + s.describeCopy(c)
	case c.Kind == copies.Found:
		text = "Use " + s.describeCopy(c)
	case followsReset(list, c):
		text += " and was taken after the volume started empty"
	case c.Stamp.UID != v.Stamp.UID && len(beforeReset(list, c)) > 0:
		text += " and has only what was written after the volume started empty"
	}
	switch {
	case c.Defect == copies.FailedDrill:
		text += ", although it failed its restore drill"
	case c.Defect == copies.Rejected:
		text += ", although you replaced that data with an undo or a restore"
	case c.Defect == copies.Outdated && c.Kind == copies.Found:
		text += ", although they are older or other data"
	case c.Defect == copies.Outdated:
		text += ", although that predates the volume's last restore or replacement"
	}
	switch {
	case !c.FailsOver():
	case v.Standby.Waiting != "":
		text += " (not automatic: " + strings.TrimSuffix(v.Standby.Waiting, ".") + ")"
	case v.Standby.Policy.MaxDataLoss > 0 && v.Fault == "":
		text += " (this happens automatically)"
	}
	return text
}

// describeCopy names a copy and says how much it can lose: "the standby copy on w3, which is 5m old".
func (s Snapshot) describeCopy(c copies.Copy) string {
	what, age := "the backup", s.age(c.Taken)+" old"
	switch c.Kind {
	case copies.Found:
		return "the volume's files that were found on " + s.where(c)
	case copies.Window:
		what = "the continuous backup"
	case copies.Standby:
		what = "the standby copy"
	case copies.Moved:
		what = "the copy that a move left"
	case copies.Aside:
		what = "the data that was set aside"
	}
	if c.Complete {
		age = "complete, so no writes are lost"
	}
	return fmt.Sprintf("%s on %s, which is %s", what, s.where(c), age)
}

// restoreAction replaces v with a copy. It leaves the data of other replicas alone.
func (s Snapshot) restoreAction(list copies.List, v swarm.KeptVolume, c copies.Copy) Action {
	var node, replicas string
	if len(list.Named(c.ID, "")) > 1 {
		node = s.nodeArgument(c.Node)
	}
	if v.Slots != "" && c.Slots.Without(v.Slots) != "" {
		replicas = string(v.Slots.Without(v.Slots.Without(c.Slots)))
	}
	return restoreCopy(s.shown(c.Volume), c.ID, node, replicas)
}

// abandonOption offers to start empty. While a move has left a copy, the command would go back to that instead.
func (s Snapshot) abandonOption(list copies.List, v swarm.KeptVolume) Option {
	if old, ok := leftByMove(list, v); ok {
		text := "Starting with an EMPTY volume is not possible while " + s.Hostname(old.Node) + " has the copy that a move left"
		if !old.Reachable {
			return newOption("release", text+"; start that node, or remove it for good", inspectNode(s.nodeArgument(old.Node)))
		}
		return Option{Kind: "release", Text: text}
	}
	_, users := s.usersOf(v.ID)
	if s.hasPeers(v) && slices.ContainsFunc(users, func(service swarm.Service) bool { return service.Quorum != "" }) {
		return newOption("release", "Start the member with an EMPTY volume, if it can get its data from the others", commandOnly(s.abandonCommand(v)))
	}
	return newOption("release", "As a last resort, start with an EMPTY volume", commandOnly(s.abandonCommand(v)))
}

func (s Snapshot) abandonCommand(v swarm.KeptVolume) string {
	if s.hasPeers(v) {
		return "gitswarm volume abandon " + s.shown(v.ID) + " --node " + s.nodeArgument(v.Node)
	}
	return "gitswarm volume abandon " + s.shown(v.ID)
}

// leftByMove returns the copy that v's last move left on the source node.
func leftByMove(list copies.List, v swarm.KeptVolume) (copies.Copy, bool) {
	return list.OfKind(copies.Moved).Where(func(c copies.Copy) bool { return c.Record.Move.To == v.Node }).Newest()
}

// FailoverWarnings names the volumes for which another copy would lose less than a failover to standby
// copies that have every write up to taken.
func (s Snapshot) FailoverWarnings(volumes []swarm.VolumeID, taken time.Time) (warnings []string) {
	for _, id := range volumes {
		list := s.copiesOf(id)
		standby, _ := list.Where(copies.Copy.FailsOver).Newest()
		best, ok := alternatives(list, standby.Record).Usable().Newest()
		if ok && best.Kind != copies.Standby && best.Taken.After(taken) {
			warnings = append(warnings, fmt.Sprintf("volume %s has data that is newer than the standby copy: %s. To lose fewer writes, run `%s` instead",
				s.shown(id), s.describeCopy(best), s.restoreAction(list, standby.Record, best).command))
		}
	}
	return warnings
}

// RestoreHint says how to get data back after v was abandoned, or returns "" if no usable backup is known.
func (s Snapshot) RestoreHint(v swarm.KeptVolume) string {
	list := s.copiesOf(v.ID)
	best, ok := alternatives(list, v).OfKind(copies.Backup, copies.Window).Usable().Newest()
	if !ok {
		return ""
	}
	return fmt.Sprintf("to restore %s, run `%s`", s.describeCopy(best), s.restoreAction(list, v, best).command)
}
