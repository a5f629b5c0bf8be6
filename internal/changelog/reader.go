package changelog

import (
	"iter"

	"github.com/gitswarm/gitswarm/swarm"
)

// Reader looks up open and recent changes. *store.View implements it.
type Reader interface {
	LastChange() ID
	Change(ID) (Change, bool)
	RecentChanges() iter.Seq[*Change]
	OpenChanges(swarm.StackName) []Change
	ChangesUnder(key string) iter.Seq[*Change]
	CommitResult(source swarm.SourceID, hash string) (Change, bool)
}

// AttemptOf returns the ID of the change that a part of a commit's result comes from. The result itself has the
// ID of the last attempt, which may have concerned only other stacks.
func AttemptOf(r Reader, result Change, part *Part) ID {
	for change := range r.ChangesUnder(part.Key) {
		if change.Part(part.Stack) == part {
			return change.ID
		}
	}
	return result.ID
}
