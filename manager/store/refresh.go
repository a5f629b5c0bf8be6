package store

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// PutRefreshes replaces a source's record of its scheduled refreshes.
type PutRefreshes struct {
	Source swarm.SourceID       `cbor:"1,keyasint,omitempty"`
	Stacks []swarm.StackRefresh `cbor:"2,keyasint,omitempty"`
}

func (ch *change) putRefreshes(p PutRefreshes) error {
	source, ok := get[swarm.Source](ch.txn, tableSources, string(p.Source))
	if !ok {
		return fmt.Errorf("record the refreshes of source %q: %w", p.Source, ErrNotFound)
	}
	source.Refreshes = p.Stacks
	put(ch.txn, tableSources, source)
	ch.marks.source(p.Source)
	return nil
}
