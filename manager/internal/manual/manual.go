// Package manual recognizes the revisions that an operator has applied by hand, and finds the one that
// an operator's rollback returns to. It changes nothing.
package manual

import "github.com/gitswarm/gitswarm/swarm"

// AppliedRef takes the place of the branch in the revision of applied files.
const AppliedRef = "applied"

// ApplyRefused reports whether an applied revision was refused once its images were built.
func ApplyRefused(record swarm.StackRecord) bool {
	return record.Applied != nil && record.Problem != nil && record.Head.Content == "" && record.Head.Revision.Branch() == AppliedRef
}

// Held reports whether an applied revision waits for the stacks that were applied with it.
func Held(record swarm.StackRecord) bool {
	return record.Applied != nil && record.Held() && record.Head.Revision.Branch() == AppliedRef
}

// IsAccepted reports whether a stack's accepted revision is one of applied files, even if it follows git again.
func IsAccepted(record swarm.StackRecord) bool {
	return record.Accepted.Revision.Branch() == AppliedRef
}
