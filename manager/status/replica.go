package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// A replica is one slot of a service, or one node of a global service. The page counts
// the healthy ones; a wait ends once nothing is left to wait for:
//
//	its tasks                                       healthy  a wait
//	a healthy task of what the stack goes to        yes      is done
//	… beside another one that still runs            yes      goes on: one of them leaves
//	… on a drained node                             yes      goes on: it moves
//	… that follows one that died a moment ago       yes      goes on until it has lasted longer
//	a healthy task of something else                yes      goes on: it is replaced
//	… and what came after it failed for good        yes      ends: failed
//	a healthy task whose node does not answer       unknown  goes on
//	a task that is not healthy yet, or none         no       goes on
//	… and whose data was on a removed node          no       ends: failed
//	a task that ended and is restarted              no       goes on
//	a task that ended for good, and failed          no       ends: failed
//	a task that ended for good, as it may           yes      is done
//	a job that runs                                 yes      goes on
//	a job that is done, or is not asked to run      yes      is done
//
// Services scaled to 0 have no replicas, nor has a global one on nodes that are
// down, drained or do not fit.
type replica struct {
	healthy   bool
	current   bool   // and it is what the stack goes to
	unseen    bool   // it was healthy when its node last answered
	complaint string // why it is not healthy, or not what the stack goes to, for people
	waits     string // what a wait still waits for here, or ""
	restarted bool   // its task replaced one that failed a moment ago
	final     bool   // what a wait waits for will not come, unless somebody does something
}

// judge judges a replica by its tasks, the newest last.
func (w wanted) judge(line []swarm.Task) replica {
	if w.ends {
		return w.jobReplica(line)
	}
	serving, unseen := w.serving(line)
	found := replica{healthy: serving >= 0, unseen: unseen}
	if !found.healthy {
		found.complaint = w.shot.Complaint(line)
		found.waits, found.final = orName(found.complaint, w, line, "waiting for %s to start"), w.gaveUp(line)
		if unseen {
			found.waits = orName("", w, line, "waiting for the node of %s to report")
		}
		return found
	}

	task := line[serving]
	found.current = w.stopped || task.Spec == w.Spec && task.Generation == w.generation
	name := w.shot.nameOf(task)
	switch {
	case !found.current:
		found.waits = name + " has not been replaced yet"
		if found.complaint = w.complaintOf(line[serving+1:]); found.complaint != "" {
			found.waits += ": " + found.complaint
			found.final = w.gaveUp(line)
		}
	case task.Status.State == swarm.TaskComplete:
	case w.shot.moving(line, serving):
		found.waits = name + " is moving to another node"
	default:
		found.waits = w.shot.unproven(line, serving)
		found.restarted = found.waits != ""
	}
	for i, other := range line {
		if found.waits == "" && i != serving && other.Node != "" {
			found.waits = FirstFew(w.shot.leaving([]swarm.Task{other}, graceOf(w.Service)))
		}
	}
	return found
}

// complaintOf says why none of the tasks that were to replace one that serves has done
// so, or "": there are none, or a rollout gives them time.
func (w wanted) complaintOf(successors []swarm.Task) string {
	tried := slices.DeleteFunc(slices.Clone(successors), func(t swarm.Task) bool { return t.Spec != w.Spec })
	complaint := w.shot.Complaint(tried)
	if complaint == "" && len(tried) > 0 && !w.rolls {
		return w.shot.nameOf(tried[0]) + " has not become healthy"
	}
	return complaint
}

// serving finds the newest task that is healthy or has ended as it may, or returns
// -1; unseen is whether one would be healthy but for a node that has not answered.
func (w wanted) serving(line []swarm.Task) (at int, unseen bool) {
	last := len(line) - 1
	if w.Completed(line) {
		return last, false
	}
	for i := last; i >= 0; i-- {
		if !serves(line[i]) {
			continue
		}
		switch w.shot.NodeState(line[i].Node) {
		case swarm.NodeReady:
			return i, false
		case swarm.NodeUnknown:
			unseen = true
		}
	}
	return -1, unseen
}

// jobReplica judges a replica whose tasks are meant to end. One that went
// back to an earlier revision does not run that one's job again.
func (w wanted) jobReplica(line []swarm.Task) replica {
	asked := w.generation > w.reached
	if len(line) == 0 {
		if w.rolls || asked || w.first && w.stopped {
			return replica{waits: w.Name + " has not run yet"}
		}
		return replica{healthy: true, current: true}
	}

	newest := line[len(line)-1]
	name, state := w.shot.nameOf(newest), newest.Status.State
	wants := newest.Spec == w.Spec && newest.Generation == w.generation
	switch {
	case state.Live():
		return replica{healthy: serves(newest), complaint: w.shot.Complaint(line), waits: name + " is running"}
	case asked:
		return replica{healthy: state == swarm.TaskComplete, waits: name + " has not run again yet"}
	case wants && state == swarm.TaskComplete, !wants && !w.rolls:
		return replica{healthy: true, current: true}
	case !wants:
		return replica{healthy: state == swarm.TaskComplete, complaint: w.shot.Complaint(line), waits: name + " has not run yet"}
	}
	complaint := w.shot.Complaint(line)
	return replica{complaint: complaint, waits: orName(complaint, w, line, "%s failed"), final: w.gaveUp(line)}
}

// orName returns the complaint or, if it is empty, format applied to the replica's name.
func orName(complaint string, w wanted, line []swarm.Task, format string) string {
	switch {
	case complaint != "":
		return complaint
	case len(line) > 0 && line[0].Slot > 0:
		return fmt.Sprintf(format, swarm.SlotName(w.Name, line[0].Slot))
	}
	return fmt.Sprintf(format, w.Name)
}

// nameOf is the replica that a task is of: "web.2", or "web on w3".
func (s Snapshot) nameOf(task swarm.Task) string {
	if task.Slot == 0 && task.Node != "" {
		return task.Service.Name() + " on " + s.Hostname(task.Node)
	}
	return swarm.SlotName(task.Service.Name(), task.Slot)
}

// restartTime is how long after an end its successor is there at the latest.
const restartTime = 2 * time.Second

// gaveUp reports whether the newest task ended by itself and nothing follows it, or cannot start at all.
func (w wanted) gaveUp(line []swarm.Task) bool {
	if len(line) == 0 || w.rolls || w.restarts {
		return false
	}
	newest := line[len(line)-1]
	if !endedByItself(newest) || newest.Status.Cause == swarm.CauseEnvironment {
		return w.isStranded(newest)
	}
	settled := w.shot.Now.Sub(newest.Status.Since) > restartTime
	return settled && (w.Restart.Condition == swarm.RestartNone || w.Restart.MaxAttempts > 0)
}

// isStranded reports whether a task waits for data that was on a removed node, and that nothing is bringing back.
func (w wanted) isStranded(t swarm.Task) bool {
	if t.Node != "" || !t.Status.State.Live() {
		return false
	}
	ids := namedVolumes(w.id.Stack(), w.Service, false)
	return slices.ContainsFunc(w.shot.Volumes, func(v swarm.KeptVolume) bool {
		lost := v.Current() && v.Node != "" && w.shot.node(v.Node).ID == "" && v.Standby.Node == ""
		return lost && v.Slots.Has(t.Slot) && slices.Contains(ids, v.ID) && w.shot.holdOn(v) == ownership.Hold{}
	})
}

func endedByItself(t swarm.Task) bool {
	return !t.Status.State.Live() && t.Status.State != swarm.TaskLost && t.Excused == "" && t.Desired <= swarm.DesiredRun
}

// moving reports whether the task that serves has to leave its node and can: a
// successor that no node has room for is waited for by the drain alone.
func (s Snapshot) moving(line []swarm.Task, serving int) bool {
	for _, node := range s.Nodes {
		if node.ID == line[serving].Node && node.Availability != swarm.NodeDrained {
			return false
		}
	}
	newest := line[len(line)-1]
	return newest.Node != "" || newest.Status.Message == ""
}

const (
	lastsLonger = 2 * time.Second  // than the one before it: then a task that was restarted is trusted
	lastsEnough = 10 * time.Second // whatever the one before it did
)

// unproven says that a task took the place of one that died, and has not lasted
// longer yet: a service that dies again and again is healthy in between.
func (s Snapshot) unproven(line []swarm.Task, serving int) string {
	if serving == 0 || !endedByItself(line[serving-1]) {
		return ""
	}
	task, before := line[serving], line[serving-1]
	if task.Rollout != 0 && (task.Rollout != before.Rollout || task.Spec != before.Spec) {
		return "" // a rollout replaced it, and has watched the new one
	}
	var lasted time.Duration
	if !before.Status.Healthy.IsZero() {
		lasted = before.Status.Since.Sub(before.Status.Healthy)
	}
	if s.Now.Sub(task.Status.Healthy) >= min(lasted+lastsLonger, lastsEnough) {
		return ""
	}
	return fmt.Sprintf("%s has just been restarted: %s", s.nameOf(task), shortMessage(before))
}

const (
	defaultGrace = 10 * time.Second
	stopPatience = time.Minute // beyond the grace period: then nobody waits for a task that does not stop
)

// leaving names the tasks that are there still, and must go.
func (s Snapshot) leaving(line []swarm.Task, grace time.Duration) []string {
	grace = cmp.Or(grace, defaultGrace)
	var names []string
	for _, task := range line {
		stuck := task.Desired >= swarm.DesiredStop && s.Now.Sub(task.DesiredAt) > grace+stopPatience
		if task.Status.State.Live() && !stuck && (task.Node == "" || s.there(task.Node)) {
			what := " has not stopped yet"
			if task.Replaces != "" && task.Desired <= swarm.DesiredRun {
				what = " is being replaced"
			}
			names = append(names, s.nameOf(task)+what)
		}
	}
	return names
}

// there reports whether a node is of the cluster and not down.
func (s Snapshot) there(id swarm.NodeID) bool {
	for _, node := range s.Nodes {
		if node.ID == id {
			return node.State != swarm.NodeDown
		}
	}
	return false
}

// Complaint says why a replica is not healthy: "web.2 exited 1 after 2s". It ignores failures
// that are over: those before a task that became healthy, and those of another spec.
func (s Snapshot) Complaint(line []swarm.Task) string {
	for i, task := range slices.Backward(line) {
		name := swarm.SlotName(task.Service.Name(), task.Slot)
		superseded := i < len(line)-1 && !task.Status.State.Live() && (task.Spec != line[len(line)-1].Spec || task.Desired > swarm.DesiredRun)
		switch {
		case s.unobserved(task) && task.Excused == "":
			return fmt.Sprintf("%s is on %s, which is down", name, s.Hostname(task.Node))
		case task.Status.Pulled > 0 && task.Status.Pulled < 100 && task.Status.State == swarm.TaskPreparing:
			return name + " " + s.pullProgress(task)
		case task.Status.Message != "" && task.Excused == "" && !superseded:
			if task.Node == "" { // a scheduling error is a full sentence, which may name the replica
				if rest, named := strings.CutPrefix(task.Status.Message, string(task.Service.Stack())+"/"+name+" "); named {
					return name + " " + rest
				}
				return name + ": " + task.Status.Message
			}
			return name + " " + shortMessage(task)
		case task.Status.State >= swarm.TaskHealthy && !task.Status.Healthy.IsZero():
			return ""
		}
	}
	return ""
}

// unobserved reports whether the task was last reported as live by a node that is down or gone.
func (s Snapshot) unobserved(task swarm.Task) bool {
	return task.Node != "" && task.Status.State.Live() && !s.there(task.Node)
}
