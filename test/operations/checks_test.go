package operations

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// check runs the checks that hold after every step. The command is nil for other steps.
func (w *world) check(c *command) {
	for _, s := range w.cluster.starts() {
		w.checkWriters(s)
		w.checkWorker(s)
		w.checkPolicy(s, c)
		w.checkMigrationHold(s)
		w.checkAuthors(s.container, s.found)
	}
	w.expireWriters()
	w.checkOverlap()
	w.checkProgress()
	stops := w.cluster.stops()
	for _, stop := range stops {
		w.checkServer(stop)
	}
	w.checkBudget(slices.DeleteFunc(stops, func(stop event) bool { return stop.group() == "" }))
	w.checkSpread()
	w.checkDomains()
	w.checkOutcomes()
	w.checkPreviews()
	w.checkStackPages()
	w.overlap, w.hurried, w.reviewed = nil, nil, w.pendingPlan()
	w.checkMounts()
	w.checkData(c)
	if w.sites != nil {
		w.checkBucket()
	}
	for _, k := range w.running {
		owner := k.env["NETWORK_OF"]
		inUse := len(w.before.of(owner)) > 0 && w.before.stack(owner).Name != "" && slices.Contains(w.before.ids(k.stack()), k.id)
		if inUse && w.applies("removal") && w.stack(owner).Name == "" {
			w.fail("removal", "%s was removed while %s uses its network", owner, k.service())
		}
	}
	for _, st := range w.status.Stacks {
		w.checkStatus(st)
		w.checkPassword(st.Name)
	}
	current := map[string][]string{}
	for _, c := range w.running {
		current[c.service()] = append(current[c.service()], c.spec())
		w.specs[c.service()] = current[c.service()]
	}
}

// checkWriters verifies that a database did not start on the files of another one. Other services may
// share a volume.
func (w *world) checkWriters(s event) {
	isServer := func(c container) bool { return c.env["ROLE"] != "app" && c.dir != "" && !c.oneOff }
	if !isServer(s.container) {
		return
	}
	rivals := slices.DeleteFunc(slices.Clone(s.others), func(other container) bool {
		sameFiles := other.node == s.node && other.inode == s.inode
		sameVolume := other.files() == s.files() && !strings.HasPrefix(s.volume, "/")
		return !isServer(other) || !sameFiles && !sameVolume
	})
	if len(rivals) == 0 {
		w.applies("writers")
	}
	for _, other := range rivals {
		distinct := other.identity() != s.identity()
		recognized := other.env["SERVER"] != "" && s.env["SERVER"] != ""
		approved := s.isMember() && w.mayBothWrite(s.container, other) // a known database is refused instead
		if w.applies("writers", skipIf(distinct && other.env["BUILT"]+s.env["BUILT"] != "", "a built image may be another application"),
			skipIf(distinct && other.stack() == s.stack() && !recognized, "one Compose file puts two unknown programs on the volume"),
			skipIf(approved, "the user approved these two writers")) {
			w.fail("writers", "%s started on %s while %s was writing to it", s.id, s.volume, other.id)
		}
	}
}

// checkPolicy verifies that a privileged container had a grant, even if it replaces one that already ran.
func (w *world) checkPolicy(s event, c *command) {
	granted := w.grants[s.stack()]
	revokedNow := skipIf(!granted && c.is("policy revoke"), "the grant was revoked during the step")
	if s.privileged && w.applies("policy", revokedNow) && !granted {
		w.fail("policy", "%s started privileged, and %s has no grant", s.id, s.stack())
	}
}

// waitsForGrant reports whether status says that a service cannot start without a grant, and the user has revoked one.
func (w *world) waitsForGrant() bool {
	return slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool {
		granted, changed := w.grants[stackOf(p.Subject)]
		return changed && !granted && strings.Contains(p.Text, "a grant that was revoked")
	})
}

// isUnchanged reports whether the step began no rollout of a stack.
func (w *world) isUnchanged(stack string) bool {
	before, now := w.before.stack(stack).Rollout, w.stack(stack).Rollout
	return before != nil && now != nil && before.ID == now.ID
}

// checkProgress verifies that a rollout or removal that has begun also ends: nothing is changed until the change can work.
func (w *world) checkProgress() {
	stuck := func(st api.Stack) bool {
		begun := w.isLeaving(st) || st.Rollout != nil && st.Rollout.Phase == "progressing"
		waits := w.awaitsCanary(st.Name) || w.awaitsBlockedStack(st.Name) || w.awaitsWaitingCommit(st.Name) || st.Removing && w.gaveToCanary(st.Name)
		return begun && st.Stopped == nil && st.Suspended == "" && !waits && !w.awaitsLostData(st) && !w.awaitsOwnReturn(st)
	}
	moves := func() bool { return !slices.ContainsFunc(w.status.Stacks, stuck) }
	if !moves() && slices.ContainsFunc(w.status.Stacks, w.mayMigrateUnseen) {
		time.Sleep(10 * time.Minute) // the default progress_deadline
	}
	if moves() {
		w.applies("progress")
	} else if w.applies("progress", w.skipInOutage(), w.skipUnlessPlaceable()) && !w.eventually(moves) {
		w.fail("progress", "the rollout or removal of %s does not end", w.status.Stacks[slices.IndexFunc(w.status.Stacks, stuck)].Name)
	}
}

// awaitsLostData reports whether a rollout lacks a replica whose data was on a removed node. As with a node that is
// down, it stops no other member of a quorum group, and ends at its deadline unless the data is recovered.
func (w *world) awaitsLostData(st api.Stack) bool { return !st.Removing && w.lacksData(st.Name) }

// isLeaving reports whether the removal of a stack is in progress. It has ended if status reports it as
// failed, and refers to a receiver of its domains or ports that could not be deployed.
func (o observation) isLeaving(st api.Stack) bool {
	blamesReceiver := slices.ContainsFunc(o.status.Problems, func(p api.Problem) bool {
		receiver := o.stack(strings.TrimPrefix(p.Command, "gitswarm status "))
		undeployed := slices.Contains(list("rolled-back, failed, refused, build-failed"), string(receiver.Sync))
		return p.Subject == st.Name && receiver.Name != st.Name && undeployed
	})
	return st.Removing && !(st.Sync == "failed" && blamesReceiver)
}

// awaitsCanary reports whether a stack has a canary, or tells the user that a move waits for a stack with one.
func (o observation) awaitsCanary(stack string) bool {
	return o.inCanary(stack) || slices.ContainsFunc(o.status.Problems, func(p api.Problem) bool {
		_, rest, _ := strings.Cut(p.Text, " until stack ")
		peer, _, waits := strings.Cut(rest, " is ready for the move")
		return p.Subject == stack && waits && o.inCanary(peer)
	})
}

// awaitsOwnReturn reports whether a removed stack keeps serving because a commit that brings it back needs approval,
// and --wait does not succeed.
func (w *world) awaitsOwnReturn(st api.Stack) bool {
	explains := func(p api.Problem) bool {
		return p.Subject == st.Name && strings.Contains(p.Text, "because a later commit has canceled its move")
	}
	return st.Removing && planOf(st) != "" && slices.ContainsFunc(w.status.Problems, explains) &&
		w.quietly("status", st.Name, "--wait", "--timeout", "5s").exit != 0
}

// awaitsBlockedStack reports whether status explains that a move waits for a stack that the user has stopped,
// suspended, held or yet to approve, and --wait ends with the same result.
func (w *world) awaitsBlockedStack(stack string) bool {
	return slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool {
		_, rest, _ := strings.Cut(p.Text, ", because stack ")
		name, _, _ := strings.Cut(rest, " ")
		peer := w.stack(name)
		held := w.git.closed && problemKind(peer) == "held" || problemKind(peer) == "applied"
		blocked := peer.Stopped != nil || peer.Suspended != "" || planOf(peer) != "" || held
		return p.Subject == stack && blocked && w.quietly("status", stack, "--wait", "--timeout", "5s").exit == exitWaiting
	})
}

// awaitsWaitingCommit reports whether status explains that a stack keeps a domain or port for another whose commit
// waits, and --wait does not succeed. Such a commit may yet be accepted, so the move has no deadline.
func (w *world) awaitsWaitingCommit(stack string) bool {
	return slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool {
		_, rest, _ := strings.Cut(p.Text, "may be moving to stack ")
		peer, _, _ := strings.Cut(rest, ",")
		return p.Subject == stack && problemKind(w.stack(peer)) == "waiting" && w.quietly("status", stack, "--wait", "--timeout", "5s").exit != 0
	})
}

// gaveToCanary reports whether a stack runs nothing, and a stack with a canary has taken over one of its
// services or volumes. It must be able to take them back if that canary fails.
func (w *world) gaveToCanary(stack string) bool {
	return len(w.of(stack)) == 0 && slices.ContainsFunc(w.running, func(k container) bool {
		_, moved := w.specs[stack+strings.TrimPrefix(k.service(), k.stack())]
		return (moved || stackOf(k.volume) == stack) && w.inCanary(k.stack())
	})
}

// checkHeld verifies that a commit changes nothing while the deployment window is closed, or while
// what it does to one of its stacks waits for approval.
func (w *world) checkHeld() {
	for _, st := range w.status.Stacks {
		changed := func(check string) bool {
			return w.applies(check, w.before.skipUnlessAtRest(st.Name), w.skipInOutage(), w.skipInOverlap()) &&
				!slices.Equal(w.before.ids(st.Name), w.ids(st.Name))
		}
		if w.git.closed && w.previous.closed && !strings.HasSuffix(st.Name, stagingSuffix) && changed("window") {
			w.fail("window", "%s changed outside its deployment window", st.Name)
		}
		// A commit that opens the window releases the earlier commits of the stacks that it leaves alone.
		released := w.previous.closed && !w.git.closed && w.inputs(w.previous, st.Name) == w.inputs(w.git, st.Name)
		for _, other := range w.status.Stacks {
			_, stays := w.git.deployed()[other.Name]
			asks := problemKind(other) == "approval" && problemKind(w.before.stack(other.Name)) == "" && len(w.of(other.Name)) > 0
			removal := func(st api.Stack) bool { // which holds only the stacks that take something over
				_, inGit := w.git.deployed()[st.Name]
				return !inGit && problemKind(st) == "approval" && st.Problem.Plan == other.Problem.Plan
			}
			holdsCommit := stays && asks && !slices.ContainsFunc(w.status.Stacks, removal)
			if holdsCommit && other.Source == st.Source && !released && changed("approval") {
				w.fail("approval", "%s changed although the commit waits for approval because of %s", st.Name, other.Name)
			}
		}
	}
}

// checkStatus verifies that a stack runs the commit that status names.
func (w *world) checkStatus(st api.Stack) {
	hadMembers := slices.ContainsFunc(w.before.of(st.Name), container.isMember)
	if st.Runtime == "healthy" && st.Replicas.Well == 0 && st.Replicas.Of > 0 && hadMembers && len(w.of(st.Name)) == 0 {
		w.fail("status", "%s is shown as healthy, but its members have stopped and nothing runs", st.Name)
	}
	if w.local || !w.applies("status", w.skipUnlessAtRest(st.Name),
		skipIf(w.awaitsRename(st.Name), "a pending rename is shown under the new name")) {
		return
	}
	if st.Sync == "synced" {
		if !w.hasSource(st.Name) {
			w.fail("status", "%s is shown as synced, but has no source", st.Name)
		} else if difference := w.difference(w.git, st.Name); difference != "" {
			w.fail("status", "%s is shown as synced, but %s", st.Name, difference)
		}
		w.proven[st.Name] = w.inputs(w.git, st.Name)
		return
	}
	delete(w.proven, st.Name)
	for id, commit := range w.commits {
		if difference := w.difference(commit, st.Name); strings.Contains(st.Running, id) && difference != "" {
			w.fail("status", "%s is shown to run %.7s, but %s", st.Name, id, difference)
		}
	}
}

// awaitsRename reports whether git has a stack under a new name, or again under the one that it had before.
func (w *world) awaitsRename(name string) bool {
	name = strings.TrimSuffix(name, stagingSuffix)
	_, stays := w.git.stacks[name]
	for _, commit := range w.commits {
		if _, back := w.git.stacks[commit.stacks[name].was]; back && !stays {
			return true
		}
	}
	return w.git.renames(name)
}

// difference describes how a stack's containers differ from a repository.
func (w *world) difference(r repository, stack string) string {
	services := r.deployed()[stack].services
	for _, c := range w.of(stack) {
		s, exists := services[strings.TrimPrefix(c.service(), stack+"/")]
		switch {
		case !exists && w.belongsToRenamedStack(c):
		case !exists:
			return c.service() + " still runs"
		case c.env["LEVEL"] != s["level"]:
			return c.service() + " has level " + c.env["LEVEL"] + " instead of " + s["level"]
		case c.env["VERSION"] != s["tag"] && s["tag"] != "moving" && !s.has("tagvar"):
			return c.service() + " runs version " + c.env["VERSION"] + " instead of " + s["tag"]
		}
	}
	for _, name := range sortedKeys(services) {
		scaled := func(s api.Service) bool { return s.ID == stack+"/"+name && s.Scaled }
		if len(w.of(stack+"/"+name)) == 0 && !slices.ContainsFunc(w.stack(stack).Services, scaled) {
			return name + " does not run"
		}
	}
	return ""
}

// belongsToRenamedStack reports whether a container is part of a stack that was rolled back across its rename. Its
// environment has the former name, which git may have given to a new stack since.
func (w *world) belongsToRenamedStack(c container) bool {
	return slices.ContainsFunc(w.status.Stacks, func(st api.Stack) bool {
		_, commit, _ := strings.Cut(st.Running, "sha1:")
		running := w.commits[commit]
		_, hasName := running.stacks[st.Name]
		return w.git.stacks[st.Name].was == c.stack() && !hasName && running.services()[c.service()] != nil
	})
}

// checkPassword verifies that a stored variable stays in the containers once it has arrived.
func (w *world) checkPassword(stack string) {
	for _, c := range w.of(stack) {
		if want, expected := w.passwords[stack]; expected && w.applies("variable") && c.env["PASSWORD"] != want {
			w.fail("variable", "%s has PASSWORD=%s, but %s is stored", c.service(), c.env["PASSWORD"], want)
			delete(w.passwords, stack)
		}
	}
}

const (
	secretPrefix   = "hunter2-"      // of stored passwords and secrets, which no role may see
	encryptedValue = "correct-horse" // in an encrypted file, which an admin may see
)

// checkSecrecy verifies that output shows no stored value.
func (w *world) checkSecrecy(args []string, output string) {
	w.applies("secrecy")
	if at := strings.Index(output, secretPrefix); at >= 0 {
		w.fail("secrecy", "gitswarm %s shows a stored value: %s", strings.Join(args, " "), output[max(0, at-200):min(len(output), at+50)])
	}
}

// checkStillRunning verifies that a step cost no service its containers.
func (w *world) checkStillRunning() {
	missing := func(c container) bool {
		revived := w.before.stack(c.stack()).Sync == "rolled-back" // an earlier commit may have removed it
		removed := w.label == "commit" && (revived || w.previous.services()[c.service()] != nil) && w.git.services()[c.service()] == nil
		return w.before.atRest(c.stack()) && len(w.of(c.service())) == 0 && !removed
	}
	if w.applies("availability", w.skipInOutage(), w.skipUnlessPlaceable()) &&
		!w.eventually(func() bool { return !slices.ContainsFunc(w.before.running, missing) }) {
		w.fail("availability", "%s no longer runs", w.before.running[slices.IndexFunc(w.before.running, missing)].service())
	}
}

// canPlace reports whether all nodes are up and accept containers.
func (w *world) canPlace() bool {
	var nodes []api.Node
	w.get("/v1/nodes", &nodes)
	return len(w.down) == 0 && !slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Availability != "active" && slices.Contains(w.nodes, n.Hostname) })
}

// eventually observes the cluster until a condition holds, for longer than any backoff.
func (w *world) eventually(holds func() bool) bool {
	before := w.before
	for began := time.Now(); !holds(); w.before = before {
		if time.Since(began) > 3*w.pace.busy {
			return false
		}
		time.Sleep(w.pace.degraded)
		w.settle()
	}
	return true
}

// outageStep starts or ends an outage of what needy services depend on. Afterwards, the services of
// the revision that was healthy come back by themselves.
func (w *world) outageStep(on bool) {
	if on == w.outage {
		return
	}
	if w.setOutage(on); on {
		return
	}
	w.settle()
	down := ""
	isBack := func() bool {
		for _, st := range w.status.Stacks {
			for _, s := range st.Services {
				if down = s.ID; st.Running != "" && st.Stopped == nil && s.Replicas.Of > 0 && len(w.specs[s.ID]) > 0 && w.count(s.ID) == 0 {
					return false
				}
			}
		}
		return true
	}
	if w.applies("availability", w.skipUnlessPlaceable()) && !w.eventually(isBack) {
		w.fail("availability", "%s has restart: always, and stays down although the outage is over", down)
	}
	w.check(nil)
}

// checkHarmlessCommit verifies that a change to one variable of a healthy stack does not fail.
func (w *world) checkHarmlessCommit(stack string) {
	alone := w.previous.clone()
	for name, s := range alone.stacks[stack].services {
		s["level"] = w.git.stacks[stack].services[name]["level"]
	}
	harmless := w.inputs(alone, stack) == w.inputs(w.git, stack) && w.proven[stack] == w.inputs(w.previous, stack)
	// Such a stack was only healthy because the service was scaled to zero.
	unproven := w.variables[stack]["MODE"] == "crash" || w.variables[stack]["TAG"] == "bad" || strings.Contains(w.inputs(w.git, stack), "tag:bad")
	unproven = unproven || w.moving == "bad" && slices.ContainsFunc(w.before.stack(stack).Services, func(s api.Service) bool {
		return s.Replicas.Of == 0 && strings.HasSuffix(s.Image, ":moving")
	})
	repeats := problemKind(w.stack(stack)) == "quarantine" && w.isUnchanged(stack) // content that was rolled back before
	if !harmless || !w.applies("base", w.skipInOutage(), w.before.skipUnlessAtRest(stack),
		skipIf(unproven, "a broken service is scaled to zero"), skipIf(repeats, "the content was rolled back before")) {
		return
	}
	if sync := w.stack(stack).Sync; sync == "rolled-back" || sync == "failed" {
		w.fail("base", "a commit that only changes a variable of the healthy stack %s is %s", stack, sync)
	}
}

// plan is what `gitswarm plan` said for one source.
type plan struct {
	api.Plan
	source, text string
}

func (w *world) plans(ref string) (plans []plan) {
	for _, source := range w.status.Sources {
		p, r := plan{source: source.ID}, w.quietly("plan", ref, "--source", source.ID, "-o", "json")
		if json.Unmarshal([]byte(r.stdout), &p.Plan) != nil {
			w.logf("    plan: %s", r.text())
			w.applies("plan of approvals", "the commit cannot be planned")
			continue
		}
		if strings.Contains(w.inputsOfAll(), "override") || *verboseFlag {
			p.text = w.quietly("plan", ref, "--source", source.ID).text()
			w.logf("%s", indent(p.text))
		}
		plans = append(plans, p)
	}
	return plans
}

func (w *world) inputsOfAll() (text string) {
	for name := range w.tree.stacks {
		text += w.inputs(w.tree, name)
	}
	return text
}

func indent(text string) string {
	return "    | " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n    | ")
}

// stack returns the plan for a stack, and the stack as status should show it after the push.
func (p plan) stack(name string) (planned api.PlannedStack, predicted api.Stack) {
	if i := slices.IndexFunc(p.Stacks, func(s api.PlannedStack) bool { return s.Name == name }); i >= 0 {
		planned = p.Stacks[i]
	}
	return planned, api.Stack{Name: name, Problem: planned.Problem}
}

// checkPlans verifies that a push did what its plan said.
func (w *world) checkPlans(plans []plan) {
	for _, p := range plans {
		for _, st := range w.status.Stacks {
			if st.Source != p.source {
				continue
			}
			w.checkPlannedApproval(p, st)
			planned, predicted := p.stack(st.Name)
			said, is := problemKind(predicted), problemKind(st)
			if !w.applies("plan of refusals", w.skipUnforeseeable(p, st),
				skipIf(st.Sync == "suspended" || st.Suspended != "" || is == "applied", "the stack is suspended"),
				skipIf(is == "building" || is == "build-failed", "the stack's images are not built")) {
				w.applies("plan of steps", "the refusals were not compared")
				continue
			}
			_, inGit := w.git.deployed()[st.Name]
			differs := (said == "policy") != (is == "policy") || (said == "load") != (is == "load")
			unfounded := said != "" && said != "building" && is == "" && st.Sync == "synced"
			if inGit && (differs || unfounded) {
				w.fail("plan of refusals", "for %s, the plan had the problem %q, and the push has %q", st.Name, said, is)
			}
			w.checkSteps(st, planned, p.text)
		}
	}
}

// skipUnforeseeable exempts a stack whose outcome a plan cannot know.
func (w *world) skipUnforeseeable(p plan, st api.Stack) exemption {
	_, predicted := p.stack(st.Name)
	switch said, is := problemKind(predicted), problemKind(st); {
	case said == is:
	case len(w.status.Sources) > 1 && is == "waiting":
		return "a stack waits for another environment's part of the commit"
	case said == "waiting":
		return "what the plan waited for has happened since"
	case said == "load" && len(w.variables[st.Name]) > 0:
		return "the plan of a branch may not use stored variables"
	case said == "approval" && slices.ContainsFunc(w.status.Stacks, func(other api.Stack) bool {
		return w.lacksVariables(p, other) && w.givesServiceTo(st, other)
	}):
		return "the plan may not use the stored variables of a moved service's new stack"
	case said != "approval" && is == "approval" && w.lacksVariables(p, w.stack(heldFor(w.before.stack(st.Name)))):
		return "the plan may not use the stored variables of the stack that a held commit waits for"
	}
	return ""
}

// lacksVariables reports whether a plan refuses a stack with stored variables that the push has loaded.
func (w *world) lacksVariables(p plan, st api.Stack) bool {
	_, predicted := p.stack(st.Name)
	return problemKind(predicted) == "load" && problemKind(st) != "load" && len(w.variables[st.Name]) > 0
}

// heldFor returns the blocked stack that a held commit waits for, or "". Only a commit that can repair that
// stack asks again for the held one's approval.
func heldFor(st api.Stack) string {
	if problemKind(st) != "held" || st.Problem.Hold == nil || !st.Problem.Hold.Blocked {
		return ""
	}
	return st.Problem.Hold.After
}

// checkPlannedApproval verifies that a stack waits for approval if and only if the plan said so, and
// for the same reasons.
func (w *world) checkPlannedApproval(p plan, st api.Stack) {
	risks := func(st api.Stack) []risk {
		if planOf(st) == "" {
			return nil
		}
		return risksIn(st.Name, st.Problem.Text)
	}
	planned, predicted := p.stack(st.Name)
	announced, asked := risks(predicted), risks(st)
	if slices.Equal(announced, asked) {
		w.applies("plan of approvals")
		return
	}
	_, inGit := w.git.deployed()[st.Name]
	earlier := !inGit && announced == nil && planOf(w.before.stack(st.Name)) == planOf(st)
	unbuilt := slices.ContainsFunc(planned.Steps, func(step api.Step) bool { return step.Verb == "build" }) &&
		!slices.ContainsFunc(asked, func(r risk) bool { return !slices.Contains(announced, r) && !imageVolumeName.MatchString(r.text) }) &&
		!slices.ContainsFunc(announced, func(r risk) bool { return !slices.Contains(asked, r) })
	exemptions := []exemption{
		skipIf(earlier, "an earlier commit asked for the stack's removal"),
		skipIf(unbuilt, "a plan cannot know the VOLUME of an image that is not built yet"),
	}
	for _, other := range w.status.Stacks {
		_, otherPredicted := p.stack(other.Name)
		if other.Name == st.Name || sharePlan(st, other) || sharePlan(predicted, otherPredicted) {
			exemptions = append(exemptions, w.skipUnforeseeable(p, other))
		}
	}
	if w.applies("plan of approvals", exemptions...) {
		w.fail("plan of approvals", "for %s, the plan named %q (%s), and the push asks about %q (%s)", st.Name, announced, problemKind(predicted), asked, problemKind(st))
	}
}

// givesServiceTo reports whether git has moved a running service from one stack to another. If the plan refuses
// the receiver, it shows the move as a removal, as a refused push would.
func (w *world) givesServiceTo(giver, receiver api.Stack) bool {
	for name, s := range w.git.services() {
		moved := func(k container) bool { return k.stack() == giver.Name && k.env["IDENTITY"] == s["id"] }
		if stackOf(name) == receiver.Name && giver.Name != receiver.Name && slices.ContainsFunc(w.before.running, moved) {
			return true
		}
	}
	return false
}

func sharePlan(a, b api.Stack) bool { return planOf(a) != "" && planOf(a) == planOf(b) }

var publishedPort = regexp.MustCompile(`\b[12]\d{4}\b`)

func (w *world) checkSteps(st api.Stack, planned api.PlannedStack, text string) {
	if !w.atRest(st.Name) || st.Sync != "synced" {
		w.applies("plan of steps", "the commit is not deployed")
		return
	}
	for _, s := range st.Services {
		for _, port := range publishedPort.FindAllString(strings.Join(s.Ports, " "), -1) {
			was := func(old api.Service) bool { return strings.Contains(strings.Join(old.Ports, " "), port) }
			wasOpen := func(old api.Stack) bool { return slices.ContainsFunc(old.Services, was) }
			if !slices.ContainsFunc(w.before.status.Stacks, wasOpen) && w.applies("plan of ports") && !strings.Contains(text, port) {
				w.fail("plan of ports", "%s now publishes port %s, which the plan did not name", s.ID, port)
			}
		}
		announced := slices.ContainsFunc(planned.Steps, func(step api.Step) bool {
			return step.Verb != "adjust" && (step.Target == s.ID || strings.HasPrefix(step.Target, s.ID+"."))
		})
		replaced := !slices.Equal(w.before.ids(s.ID), w.ids(s.ID))
		builds := slices.ContainsFunc(planned.Steps, func(step api.Step) bool { return step.Verb == "build" })
		if w.applies("plan of steps", w.before.skipUnlessAtRest(st.Name), w.skipInOutage(), w.skipInOverlap(),
			skipIf(s.Starts != nil, "a cron job has no containers to replace"),
			skipIf(builds && !replaced, "a build may yield the same image")) && replaced != announced {
			w.fail("plan of steps", "the containers of %s changed: %v, but the plan was %v", s.ID, replaced, planned.Steps)
		}
	}
}
