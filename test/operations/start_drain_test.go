package operations

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// startsContainers verifies that each service of a started stack runs all its replicas.
func startsContainers(w *world, c *command) string {
	st := w.stack(c.stack())
	if st.Stopped != nil {
		return "it is still stopped"
	}
	missing := ""
	runs := func() bool {
		for _, s := range w.stack(c.stack()).Services {
			want := s.Replicas.Of
			// Before the start, status describes the waiting commit. If that fails, the scale applies again.
			scaleReturned := s.Scaled && w.stack(c.stack()).Sync == "rolled-back"
			if !w.before.service(s.ID).Scaled && !scaleReturned {
				want = max(want, 1)
			}
			if w.needsOwnNodes(s.ID) { // nodes may have been removed
				want = min(want, len(w.nodes))
			}
			if got := w.count(s.ID) + w.countAtGiver(s.ID); got < want && s.Starts == nil {
				missing = fmt.Sprintf("%s runs %d of %d containers", s.ID, got, want)
				return false
			}
		}
		return true
	}
	if runs() {
		w.applies("start")
	} else if w.applies("start", w.skipInOutage(), w.skipUnlessPlaceable(),
		skipIf(w.before.stack(c.stack()).Stopped == nil, "the stack was not stopped"),
		skipIf(w.inCanary(st.Name), "a canary waits for its promotion"),
		skipIf(w.lacksData(st.Name), "data was on a removed node"),
		skipIf(!c.has("--wait") && !w.stoppedHealthy[st.Name], "the stack was unhealthy when it was stopped"),
	) && !w.eventually(runs) {
		w.fail("start", "%s was started, but %s", st.Name, missing)
	}
	return ""
}

// needsOwnNodes reports whether any commit allows a service only one replica on each node.
func (w *world) needsOwnNodes(id string) bool {
	for _, commit := range w.commits {
		if commit.services()[id].needsOwnNodes() {
			return true
		}
	}
	return false
}

// countAtGiver counts the containers of a moved service that its former stack runs until a canary is promoted.
func (w *world) countAtGiver(service string) (count int) {
	for _, k := range w.running {
		if k.stack() != stackOf(service) && k.env["IDENTITY"] == w.git.services()[service]["id"] && w.inCanary(k.stack()) {
			count++
		}
	}
	return count
}

// emptiesNodes verifies that the containers of drained nodes stop, and that they run elsewhere unless
// the command warned that they would not.
func emptiesNodes(w *world, c *command) (problem string) {
	active := w.activeNodes()
	for _, node := range w.nodes {
		if c.has(node) {
			problem += lists(w, "drain", true, "node", "inspect", node)
		}
	}
	for _, k := range w.before.running {
		if !c.has(k.node) {
			continue
		}
		left := func() bool {
			return !slices.ContainsFunc(w.of(k.service()), func(now container) bool { return now.node == k.node })
		}
		service := w.currentName(k.service())
		replaced := func() bool {
			return w.countAcrossRename(w.running, service) >= min(w.countAcrossRename(w.before.running, service), w.wanted(service))
		}
		nowhere := skipIf(len(active) == 0, "no node is active")
		stays := skipIf(c.warns("leaves these replicas running", service), "the command warned that the replica keeps running")
		if left() {
			w.applies("drain")
		} else if w.applies("drain", nowhere, stays, w.skipInOutage(), skipIf(w.lacksMember(k.group()) || w.sharesWithWaitingMember(k),
			"another member of the quorum group is down")) &&
			!w.eventually(left) {
			w.fail("drain", "%s still runs on %s", k.replica(), k.node)
		}
		if replaced() {
			w.applies("drain replacement")
		} else if w.applies("drain replacement", nowhere, w.skipInOutage(), skipIf(c.warns("stops these replicas", service), "the command warned that the replica stops"),
			skipIf(w.waitsForFirstWrite(k), "its first write was simultaneous with the drain, and status says that it waits"),
			w.skipInOverlap()) && !w.eventually(replaced) {
			w.fail("drain replacement", "%s has left %s, and does not run elsewhere", k.replica(), k.node)
		}
	}
	return problem
}

// warns reports whether a drain listed a service under the warning that has a phrase.
func (c *command) warns(phrase, service string) bool {
	return slices.ContainsFunc(strings.Split(c.stderr, "warning:"), func(warning string) bool {
		return strings.Contains(warning, phrase) && names(warning, service)
	})
}

// lacksMember reports whether a quorum group has fewer containers than it should. While a scale-down waits
// for a missing member, the one that is to go fills the count.
func (w *world) lacksMember(group string) bool {
	return group != "" && slices.ContainsFunc(sortedKeys(w.groups), func(service string) bool {
		name := w.currentName(service)
		members := w.wanted(name)
		for _, k := range w.of(service) {
			slot, _ := strconv.Atoi(k.slot)
			members = max(members, slot)
		}
		return w.groups[service] == group && (w.count(name) < members || w.lacksSuccessor(service))
	})
}

// lacksSuccessor reports whether a member has stopped, and has yet to run under the new name that git gives it.
func (w *world) lacksSuccessor(service string) bool {
	inGit := strings.Replace(service, stagingSuffix, "", 1)
	for _, commit := range w.commits {
		id := commit.services()[inGit]["id"]
		for name, s := range w.git.deployed()[stackOf(service)].services {
			successor := stackOf(service) + "/" + name
			if id != "" && s["id"] == id && s.has("quorum") && w.count(service) == 0 && w.count(successor) < w.wanted(successor) {
				return true
			}
		}
	}
	return false
}

// sharesWithWaitingMember reports whether a container mounts the volume of a member that may not stop yet.
// They can only move together.
func (w *world) sharesWithWaitingMember(k container) bool {
	st := w.git.deployed()[k.stack()]
	s := st.services[strings.TrimPrefix(k.service(), k.stack()+"/")]
	volume := cmp.Or(sharedVolume(st, s), s["volume"])
	return volume != "" && slices.ContainsFunc(w.of(k.stack()), func(member container) bool {
		mounts := member.volume == w.data.onDisk(k.stack()+"/"+volume) || member.env["SHARED"] == volume
		return member.node == k.node && mounts && w.lacksMember(member.group())
	})
}

// currentName returns the name that status has for a service whose containers may have outlasted a rename.
func (w *world) currentName(service string) string {
	k := container{env: map[string]string{"SERVICE": service}}
	for _, st := range w.status.Stacks {
		if name := st.Name + strings.TrimPrefix(service, k.stack()); w.outlastsRename(k, name) {
			return name
		}
	}
	return service
}

func (w *world) countAcrossRename(containers []container, service string) (count int) {
	for _, k := range containers {
		if w.runsService(k, service) {
			count++
		}
	}
	return count
}
