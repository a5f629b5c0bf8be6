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
