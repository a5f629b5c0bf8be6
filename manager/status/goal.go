package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Goal describes what a command such as `gitswarm status --wait` is waiting for.
type Goal struct {
	Stack    swarm.StackName   // empty means every stack
	Stacks   []swarm.StackName // stacks that a command just changed; a missing stack counts as removed
	Services []string          // used with Accepted: the services named in the command; empty means all
	Revision string            // commit hash or prefix, optionally with "branch@"; empty means the newest
	After    uint64            // a failed rollout counts only if its ID is greater than this
	Accepted bool              // wait for the accepted revision and ignore problems with the newest commit

	Change string // ID of the change that a command made; its record decides for its stacks

	Source swarm.SourceID // restricts the wait to the stacks of this source; empty means all sources

	Variables bool // wait for new variables, which an earlier commit gets if the newest one stays blocked

	IgnoreBuilds bool // used with Accepted: the command starts no build, so any build is that of another command
}

// includes reports whether the goal covers the named stack.
func (g Goal) includes(name swarm.StackName) bool {
	if len(g.Stacks) > 0 {
		return slices.Contains(g.Stacks, name)
	}
	return g.Stack == "" || g.Stack == name
}

// Progress remembers, across snapshots, which sources and stacks have reached the awaited revision.
// The zero value is ready to use.
type Progress struct {
	sources  map[swarm.SourceID]bool  // sources that have reached or passed the revision
	stacks   map[swarm.StackName]bool // stacks that the revision changed, seen with it as their head
	removing map[swarm.StackName]bool // stacks seen being removed
	dropped  []swarm.SourceID         // sources whose branch no longer has the revision
	replaced []swarm.StackName        // stacks whose version in the skipped revision was never deployed
}

// Look records the state of revision in a snapshot.
//
// Deprecated: use Add.
func (p *Progress) Look(snap Snapshot, revision string) { p.Add(snap, revision) }

// Add records the state of revision in a snapshot.
func (p *Progress) Add(snap Snapshot, revision string) {
	if p.sources == nil {
		p.sources, p.stacks, p.removing = map[swarm.SourceID]bool{}, map[swarm.StackName]bool{}, map[swarm.StackName]bool{}
	}
	for _, source := range snap.Sources {
		if HasRead(source, revision) {
			p.sources[source.ID] = true
		}
	}
	for _, change := range snap.waitFor(Goal{Revision: revision}, *p).recorded {
		p.sources[change.Source] = p.sources[change.Source] || change.Refusal == ""
	}
	for _, r := range snap.Stacks {
		p.removing[r.Name] = r.Removing
		if Matches(r.Head.Revision, revision) {
			p.stacks[r.Name], p.sources[r.Source] = true, true
		}
		if slices.ContainsFunc(r.History, func(e swarm.Ended) bool { return Matches(e.To.Revision, revision) }) {
			p.sources[r.Source] = true
		}
	}
}

// Pass records that a source skipped over the revision. Add must have been called first.
func (p *Progress) Pass(source swarm.SourceID) { p.sources[source] = true }

// Reached reports whether a source has reached or passed the revision.
func (p *Progress) Reached(source swarm.SourceID) bool { return p.sources[source] }

// Drop records that a force-push has removed the revision from a source's branch.
func (p *Progress) Drop(source swarm.SourceID) { p.dropped = append(p.dropped, source) }

// Changed records stacks that a skipped revision and a later one changed. Add must have been called first.
func (p *Progress) Changed(stacks ...swarm.StackName) {
	p.replaced = append(p.replaced, stacks...)
	for _, stack := range stacks {
		p.stacks[stack] = true
	}
}
