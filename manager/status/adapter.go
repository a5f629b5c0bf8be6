package status

import "github.com/gitswarm/gitswarm/internal/copies"

// State is released and cannot gain methods. This file finds those that were added later. backend.View
// requires them of the product's own state, so only that of other programs can lack them.

type abandonmentLister interface {
	Abandonments() []copies.Abandonment
}

func abandonmentsIn(state State) []copies.Abandonment {
	if lister, ok := state.(abandonmentLister); ok {
		return lister.Abandonments()
	}
	return nil
}
