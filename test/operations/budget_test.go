package operations

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// group returns the quorum group of a container as STACK/NAME, or "".
func (c container) group() string {
	switch name := c.env["QUORUM"]; {
	case name == "", c.preview() != "": // a preview has one replica
		return ""
	case name == "true":
		return c.service()
	default:
		return c.stack() + "/" + name
	}
}

// replica names a container's replica as STACK/SERVICE.SLOT, or its service if the slot is not known.
func (c container) replica() string { return strings.TrimSuffix(c.service()+"."+c.slot, ".") }

// wanted returns the number of replicas that the user has asked for.
func (o observation) wanted(service string) int {
	st := o.stack(stackOf(service))
	for _, s := range st.Services {
		if s.ID == service && st.Stopped == nil && !st.Removing {
			return s.Replicas.Of
		}
	}
	return 0
}

// outlastsRename reports whether a container runs a service under a former name of its stack, as behind a canary.
func (w *world) outlastsRename(k container, service string) bool {
	stack := strings.TrimSuffix(stackOf(service), stagingSuffix)
	names := []string{stack}
	for i := 0; i < len(names); i++ {
		for _, commit := range w.commits {
			if was := commit.stacks[names[i]].was; was != "" && !slices.Contains(names, was) {
				names = append(names, was)
			}
		}
	}
	former, sameService := strings.CutSuffix(k.service(), strings.TrimPrefix(service, stack))
	return sameService && slices.Contains(names, former) && w.before.stack(k.stack()).Name == ""
}

// runsService reports whether a container belongs to a service. After a rollback across a rename, its
// environment has the stack's former name.
func (w *world) runsService(k container, service string) bool {
	return k.service() == service || strings.HasPrefix(k.id, service+".") || w.outlastsRename(k, service)
}

// checkBudget verifies that each member that stopped during the step did so while all others served.
func (w *world) checkBudget(stops []event) {
	before := maps.Clone(w.groups)
	for _, k := range w.running {
		w.groups[k.service()] = k.group()
	}
	// A step may add the key or remove it, and add members or remove them. Only those that stay count.
	size := func(service, group string) int {
		name := strings.Replace(service, stagingSuffix, "", 1)
		if before[service] != group || w.groups[service] != group || !w.git.services()[name].has("quorum") {
			return 0
		}
		size := min(w.before.wanted(service), w.wanted(service))
		rollout := w.stack(stackOf(service)).Rollout
		first := w.before.stack(stackOf(service)).Rollout
		returned := first != nil && rollout != nil && rollout.ID > first.ID+1 // as a giver does, with another rollout
		undone := returned || rollout != nil && slices.Contains(list("rolling-back, rolled-back, failed"), rollout.Phase)
		if inGit, err := strconv.Atoi(w.git.services()[name]["replicas"]); err == nil && undone && !w.isUnchanged(stackOf(service)) {
			return min(size, inGit) // status no longer shows the size that the failed commit gave the group
		}
		return size
	}
	for _, stop := range stops {
		unplanned := w.label == "restart-daemon" || !slices.Contains(w.nodes, stop.node)
		replaced := slices.ContainsFunc(stop.others, func(k container) bool { return k.replica() == stop.replica() })
		st := w.stack(stop.stack())
		vacated := st.Running == "" && st.Sync == "failed" && len(w.of(st.Name)) == 0
		announced := w.last.is("volume restore", "volume undo") && w.last.step == len(w.script) &&
			strings.Contains(w.last.stderr, "the restore stops stack "+stop.stack()+",")
		if !w.applies("budget", skipIf(announced, "a restore of the whole stack said that it stops it"), skipIf(unplanned, "the daemon restarted or the node was removed"),
			skipIf(vacated, "a failed first deployment has stopped as a whole for its giver"),
			skipIf(replaced, "the member's replacement already serves"),
			skipIf(size(stop.service(), stop.group()) == 0, "the service joins or leaves its group")) {
			continue
		}
		for _, service := range sortedKeys(w.groups) {
			serving := map[string]bool{}
			for _, k := range append(stop.others, stop.container) {
				if w.runsService(k, service) {
					serving[strings.TrimSuffix(service+"."+k.slot, ".")] = true
				}
			}
			if want := size(service, stop.group()); len(serving) < want {
				w.fail("budget", "%s was stopped on %s while only %v of the %d replicas of %s served", stop.replica(), stop.node, sortedKeys(serving), want, service)
				return
			}
		}
	}
}
