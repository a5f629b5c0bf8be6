// Package joint decides how the stacks of one commit wait for each other. A giver, which removes a service or
// gives up data, is held until all of them are prepared. It returns to its former revision if a receiver, which
// takes that service, its address or that data, then fails or does not start. Other updates stay independent.
//
// The package does not change the cluster state: the leader carries out its verdicts.
package joint

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Cluster has the checks that are too costly to run for every part.
type Cluster interface {
	// Preflight checks a part that has not begun.
	Preflight(*Part) Preflight
	// Pull downloads a receiver's images to the nodes that have its data, in the background. It reports whether
	// all are there, or else the last failure. A download is canceled after a round without this call.
	Pull(receiver *Part) (done bool, err error)
	// CanReturn reports whether a giver can safely run Joint.From once its receivers have stopped.
	CanReturn(giver *Part, receivers []*Part) bool
	// Overdue is called in each round for a receiver that does not start what its giver has stopped.
	// It reports whether that has lasted for the receiver's progress deadline.
	Overdue(receiver *Part) bool
}

// Preflight is the result of a part's pre-flight checks.
type Preflight struct {
	FailsNow bool
	Obstacle string // why they would still fail once the other parts have made way
}

// A Verdict is what becomes of one part.
type Verdict struct {
	Joint swarm.Joint    // to store; zero if the part no longer concerns any other
	Hold  *swarm.Problem // why its newest commit must wait

	SkipsOrder bool // a stack that it deploys after cannot begin before it
	Withdraws  bool // it must stop trying, so that a giver can return

	ReturnsFrom []*Part // its receivers, if it returns to Joint.From
}

// A scope is all parts of a commit or, with an item, those that take it.
type scope struct {
	source swarm.SourceID
	commit swarm.Revision
	item   Item
}

// scopes returns the scopes of the items in each of the part's commits. The zero item means all parts.
func (p *Part) scopes(items ...Item) (scopes []scope) {
	for _, commit := range p.Joint.Commits {
		for _, item := range items {
			scopes = append(scopes, scope{p.Source, commit, item})
		}
	}
	return scopes
}

// A laggard is the least ready part of a scope.
type laggard struct {
	readiness Readiness
	stack     swarm.StackName
	state     string
}

func (l laggard) worse(other laggard) laggard {
	if other.readiness > l.readiness {
		return other
	}
	return l
}

// A round sums up each scope once, so that its cost is linear in the number of parts.
type round struct {
	cluster  Cluster
	parts    map[swarm.StackName]*Part // the unfinished ones
	members  map[scope][]*Part
	laggards map[scope]laggard
	unplaced map[scope]laggard // filled on demand
	unpulled map[scope]laggard // likewise
	active   map[scope]bool    // a part waits or may return
	withheld map[scope]bool    // a giver still has the item, and is not about to give it up
	canaries map[scope]*Part   // a giver that keeps the item until its canary is promoted
	retained map[scope]*Part   // a stack that keeps the item until its removal is approved
	verdicts map[swarm.StackName]*Verdict
}

// Decide returns a verdict for each part. The first of several equally unready parts is named as the cause.
func Decide(parts []*Part, cluster Cluster) map[swarm.StackName]*Verdict {
	r := round{
		cluster: cluster, parts: map[swarm.StackName]*Part{}, members: map[scope][]*Part{},
		laggards: map[scope]laggard{}, unplaced: map[scope]laggard{}, active: map[scope]bool{},
		unpulled: map[scope]laggard{}, withheld: map[scope]bool{}, verdicts: map[swarm.StackName]*Verdict{},
		canaries: map[scope]*Part{}, retained: map[scope]*Part{},
	}
	for _, p := range parts {
		r.add(p)
	}
	for _, p := range parts {
		v := r.verdicts[p.Name]
		if p.Held() && p.Joint.Waits {
			v.Hold, v.SkipsOrder = r.awaited(p).hold(p.Name), r.mustPrecede(p)
		}
		v.Joint.StalledBy, v.Joint.Withdrawn = r.stalledBy(p), IsWithdrawn(p.StackRecord)
		if p.Joint.MayReturn() {
			r.followReceivers(p, v)
		}
		concerned := r.parts[p.Name] != nil && anyOf(r.active, p.scopes(Item{}))
		if !concerned && !v.Joint.MayReturn() && !Vacates(p.StackRecord) {
			v.Joint = swarm.Joint{}
		}
	}
	return r.verdicts
}

func anyOf(set map[scope]bool, scopes []scope) bool {
	return slices.ContainsFunc(scopes, func(s scope) bool { return set[s] })
}

func (r *round) add(p *Part) {
	r.verdicts[p.Name] = &Verdict{Joint: p.Joint}
	readiness, state := p.readiness()
	waits := p.Joint.Waits && p.Problem != nil
	for _, s := range p.scopes(Item{}) {
		r.active[s] = r.active[s] || waits || p.Joint.MayReturn()
	}
	if readiness == Finished {
		return
	}
	r.parts[p.Name] = p
	for _, s := range p.scopes(append([]Item{{}}, p.Takes...)...) {
		r.members[s] = append(r.members[s], p)
		r.laggards[s] = r.laggards[s].worse(laggard{readiness, p.Name, state})
		if p.Frozen() && s.item != (Item{}) {
			r.laggards[s] = r.laggards[s].worse(laggard{Blocked, p.Name, "is suspended or stopped"})
		}
	}
	if p.Canary && readiness == Prepared {
		for _, s := range p.scopes(onlyData(p.Gives)...) {
			r.canaries[s] = p
		}
	}
	for _, s := range p.scopes(p.Retains...) {
		r.retained[s] = p
	}
	if len(p.Gives) > 0 && (waits || readiness == Failed) {
		for _, s := range p.scopes(append([]Item{{}}, p.Gives...)...) {
			r.withheld[s] = true
		}
	}
}

func (r *round) worst(scopes []scope) (worst laggard) {
	for _, s := range scopes {
		worst = worst.worse(r.laggards[s])
	}
	return worst
}

// awaitedScopes returns the scopes that must be prepared before a held part is released. An expedited one waits
// only for its receivers. A receiver that is held too adds its own scopes, which may be those of an earlier commit.
func (r *round) awaitedScopes(giver *Part) (scopes []scope) {
	seen := map[*Part]bool{giver: true}
	for queue := []*Part{giver}; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		given := p.scopes(p.Gives...)
		scopes = append(append(scopes, given...), p.scopes(Item{Unknown: p.expedited()})...)
		for _, s := range given {
			for _, receiver := range r.members[s] {
				if !seen[receiver] && receiver.Held() && receiver.Joint.Waits {
					seen[receiver], queue = true, append(queue, receiver)
				}
			}
		}
	}
	return scopes
}

// awaited returns what a held part waits for.
func (r *round) awaited(p *Part) laggard {
	scopes := r.awaitedScopes(p)
	worst := r.worst(scopes).worse(r.unapprovedRemoval(p))
	for _, s := range scopes {
		if worst.readiness <= Prepared {
			worst = worst.worse(r.firstUnplaced(s))
		}
	}
	if worst.readiness > Prepared { // images come last, because a node may prune them during a long wait
		return worst
	}
	for _, s := range scopes {
		worst = worst.worse(r.pull(s))
	}
	return worst.worse(r.earlierCanary(p))
}

// unapprovedRemoval returns a stack that keeps a receiver of the giver from starting, because it still has that
// receiver's domain or port. What the giver has stopped would not run until the approval.
func (r *round) unapprovedRemoval(giver *Part) laggard {
	if len(r.retained) == 0 {
		return laggard{}
	}
	for _, given := range giver.scopes(giver.Gives...) {
		for _, receiver := range r.members[given] {
			for _, taken := range receiver.scopes(receiver.Takes...) {
				if keeper := r.retained[taken]; keeper != nil && taken.item.Address != "" {
					return laggard{Blocked, keeper.Name, "needs approval"}
				}
			}
		}
	}
	return laggard{}
}

// earlierCanary returns another giver whose canary delays the receiver of a part's data. That data would have
// no writer in the meantime. A giver that may in turn be waiting for the part does not count.
func (r *round) earlierCanary(giver *Part) laggard {
	if len(r.canaries) == 0 || giver.Canary {
		return laggard{}
	}
	for _, given := range giver.scopes(onlyData(giver.Gives)...) {
		for _, receiver := range r.members[given] {
			for _, taken := range receiver.scopes(receiver.Takes...) {
				if other := r.canaries[taken]; other != nil && r.isIndependent(other) {
					return laggard{Stuck, other.Name, "must finish its canary first"}
				}
			}
		}
	}
	return laggard{}
}

// isIndependent reports whether a part can finish while the other givers stay as they are.
func (r *round) isIndependent(p *Part) bool {
	return len(p.After) == 0 && p.Rollout.Handover.Peer == "" && !r.needsGiver(p)
}

func onlyData(items []Item) []Item {
	return slices.DeleteFunc(slices.Clone(items), func(item Item) bool { return item.Data == "" })
}

// pull returns a part whose images are not yet on the nodes with its data.
func (r *round) pull(s scope) laggard {
	worst, known := r.unpulled[s]
	if known {
		return worst
	}
	for _, p := range r.members[s] {
		if done, err := r.cluster.Pull(p); err != nil {
			worst = worst.worse(laggard{Stuck, p.Name, "cannot start: " + err.Error()})
		} else if !done {
			worst = worst.worse(laggard{readiness: Preparing})
		}
	}
	r.unpulled[s] = worst
	return worst
}

func (r *round) firstUnplaced(s scope) laggard {
	first, known := r.unplaced[s]
	if known {
		return first
	}
	for _, p := range r.members[s] {
		if obstacle := r.cluster.Preflight(p).Obstacle; obstacle != "" {
			first = laggard{Stuck, p.Name, "cannot start: " + obstacle}
			break
		}
		if s.item != (Item{}) && r.awaitsTurn(p) {
			first = laggard{Stuck, p.Name, "deploys after " + string(p.Rules.After)}
			break
		}
	}
	r.unplaced[s] = first
	return first
}

// awaitsTurn reports whether a part deploys after an unfinished stack that can finish without the givers.
func (r *round) awaitsTurn(p *Part) bool {
	if p.Rules.After == "" || p.expedited() {
		return false
	}
	first := r.parts[p.Rules.After]
	return first == nil || first.Rollout.Handover.Peer == "" && !r.needsGiver(first)
}

// hold returns the problem of a stack that waits for the laggard, or nil if it need not.
func (l laggard) hold(waiting swarm.StackName) *swarm.Problem {
	problem := &swarm.Problem{Kind: swarm.ProblemHeld}
	switch {
	case l.readiness <= Prepared:
		return nil
	case l.readiness == Preparing: // naming the stack would rewrite every giver after each build
		problem.Text = "the other stacks of its commit are not ready yet"
	case l.stack == waiting:
		problem.Text = "it " + l.state
	default:
		problem.Text = fmt.Sprintf("it deploys together with %s, which %s", l.stack, l.state)
		problem.Hold = swarm.Hold{After: l.stack, Blocked: l.readiness >= Blocked, Failed: l.readiness == Failed}
	}
	return problem
}

// needsGiver reports whether a part cannot begin while the givers of its commits stay as they are.
func (r *round) needsGiver(p *Part) bool {
	data := onlyData(p.Takes)
	return anyOf(r.withheld, p.scopes(data...)) || anyOf(r.withheld, p.scopes(Item{})) && r.cluster.Preflight(p).FailsNow
}

func (r *round) mustPrecede(giver *Part) bool {
	return len(giver.Gives) > 0 && slices.ContainsFunc(giver.After, func(name swarm.StackName) bool {
		first := r.parts[name]
		return first != nil && (first.Rollout.Handover.Peer == giver.Name || r.needsGiver(first))
	})
}

func (r *round) stalledBy(p *Part) swarm.StackName {
	worst := r.worst(p.scopes(Item{}))
	waiting := p.Problem == nil && p.Rollout.Phase == swarm.PhaseWaiting
	if waiting && worst.readiness == Failed && r.needsGiver(p) {
		return worst.stack
	}
	return ""
}

// followReceivers decides about a giver that was released. It returns only after its receivers have stopped.
func (r *round) followReceivers(giver *Part, v *Verdict) {
	scopes := giver.scopes(giver.Gives...)
	worst := r.worst(scopes)
	if worst.readiness == Finished {
		v.Joint.From = swarm.Rendered{}
	}
	if !giver.Gave || giver.Frozen() {
		return
	}
	var receivers []*Part
	for _, s := range scopes {
		receivers = append(receivers, r.members[s]...)
	}
	if i := slices.IndexFunc(receivers, (*Part).isPaused); i >= 0 {
		if giver.Joint.StalledBy != "" || r.cluster.CanReturn(giver, receivers) {
			v.Joint.StalledBy = receivers[i].Name
		} else {
			v.Joint.From = swarm.Rendered{}
		}
		return
	}
	overdue := make(map[*Part]bool)
	for _, p := range receivers {
		if overdue[p] = r.isOverdue(giver, p); overdue[p] {
			worst = worst.worse(laggard{Failed, p.Name, "did not start in time"})
		}
	}
	mustWithdraw := func(p *Part) bool {
		abortable := (p.Idle || p.suspendsDataOf(giver) || p.awaitsFailedPeer()) && !IsWithdrawn(p.StackRecord)
		return p.mustWithdraw() || overdue[p] && abortable
	}
	goesOn := func(p *Part) bool { return p.Runs && !mustWithdraw(p) && !p.Keeps }
	keeper := slices.IndexFunc(receivers, func(p *Part) bool { return p.Keeps })
	switch {
	case worst.readiness < Blocked || slices.ContainsFunc(receivers, goesOn): // it may yet succeed, or is still stopping
	case !r.cluster.CanReturn(giver, receivers):
		v.Joint.From = swarm.Rendered{}
		return
	case keeper >= 0:
		v.Joint.StalledBy = receivers[keeper].Name
	case slices.ContainsFunc(receivers, mustWithdraw):
		for _, p := range receivers {
			r.verdicts[p.Name].Withdraws = mustWithdraw(p)
		}
	default:
		v.Hold, v.ReturnsFrom = worst.hold(giver.Name), receivers
		return
	}
	if worst.readiness == Failed { // a rollback of the paused receiver does not resume the change
		v.Joint.StalledBy = cmp.Or(v.Joint.StalledBy, giver.Joint.StalledBy)
	}
}

// isOverdue reports whether a giver has waited long enough for a receiver that no deadline of its own would end.
func (r *round) isOverdue(giver, p *Part) bool {
	suspended := p.suspendsDataOf(giver)
	if suspended && p.Idle || giver.Stopped && p.awaitsFailedPeer() { // waiting cannot help
		return true
	}
	return giver.Stopped && (suspended || p.stalls()) && r.cluster.Overdue(p)
}
