package status

import (
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
)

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

type windowLister interface {
	Windows() []continuous.Window
}

func windowsIn(state State) []continuous.Window {
	if lister, ok := state.(windowLister); ok {
		return lister.Windows()
	}
	return nil
}

type claimLister interface {
	HostDirectories() hostdir.Claims
}

func claimsIn(state State) hostdir.Claims {
	if lister, ok := state.(claimLister); ok {
		return lister.HostDirectories()
	}
	return nil
}
