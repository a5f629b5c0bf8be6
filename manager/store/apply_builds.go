package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

const tableBuilds = "builds"

// UpdateBuilds writes and removes build records.
type UpdateBuilds struct {
	Put  []swarm.Build `cbor:"1,keyasint,omitempty"`
	Drop []string      `cbor:"2,keyasint,omitempty"` // IDs

	Replace *ReplaceImages `cbor:"3,keyasint,omitempty"`
}

// Build returns the build with the given ID.
func (v *View) Build(id string) (swarm.Build, bool) { return get[swarm.Build](v.txn, tableBuilds, id) }

// Builds returns all builds, the most recently queued first.
func (v *View) Builds() []swarm.Build {
	all := list[swarm.Build](v.txn, tableBuilds, byID)
	slices.SortStableFunc(all, func(a, b swarm.Build) int { return b.Queued.Compare(a.Queued) })
	return all
}

func (ch *change) updateBuilds(update UpdateBuilds) error {
	for _, build := range update.Put {
		if build.ID == "" || len(build.Services) == 0 {
			return errors.New("put build: an ID and a service are required")
		}
		ch.putBuild(build)
	}
	for _, id := range update.Drop {
		if build, found := get[swarm.Build](ch.txn, tableBuilds, id); found {
			remove(ch.txn, tableBuilds, build)
		}
	}
	if update.Replace != nil {
		return ch.replaceImages(*update.Replace)
	}
	return nil
}

func (ch *change) putBuild(build swarm.Build) {
	old, _ := get[swarm.Build](ch.txn, tableBuilds, build.ID)
	put(ch.txn, tableBuilds, build)
	for _, service := range build.Services {
		ch.marks.stack(service.Stack())
	}
	verb := map[swarm.BuildState]string{
		swarm.BuildRunning: "started", swarm.BuildSucceeded: "succeeded",
		swarm.BuildFailed: "failed", swarm.BuildCanceled: "was canceled",
	}[build.State]
	if service := build.Services[0]; verb != "" && old.State != build.State {
		ch.event(swarm.Event{
			Kind: "build", Stack: service.Stack(), Service: service.Name(), Node: build.Node, Revision: build.Revision,
			Text: fmt.Sprintf("build of %s at %s %s", service.Name(), build.Revision.Short(), verb),
		})
	}
}

// awaitBuilds takes the place of accept for a revision whose images do not exist yet. Whichever
// command accepts such a revision, it never reaches the reconciler.
func (ch *change) awaitBuilds(record *swarm.StackRecord, head swarm.Rendered) {
	ch.noteAdmission(record, head)
	record.Head, record.Removing, record.Reread = head, false, nil
	record.Problem = &swarm.Problem{Kind: swarm.ProblemBuilding, Since: ch.now, Text: "its images are queued to be built"}
}

// retryBuilds queues the failed builds of a stack's newest revision again.
func (ch *change) retryBuilds(record *swarm.StackRecord) string {
	for _, id := range record.Problem.Builds {
		if build, _ := get[swarm.Build](ch.txn, tableBuilds, id); build.State == swarm.BuildFailed {
			build.State, build.Queued, build.Attempts, build.Step, build.Error = swarm.BuildQueued, ch.now, 0, "", ""
			ch.putBuild(build)
		}
	}
	ch.awaitBuilds(record, record.Head)
	return "retried the builds of " + record.Head.Revision.Short()
}
