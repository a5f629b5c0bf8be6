// Package errtext names the parts of error messages by which `gitswarm import move` recognizes them if
// the CLI or the manager is release 0.4.0 or earlier. Those have no codes for these
// errors, so the values must not change. For a new error, set a code on the API failure instead.
package errtext

const (
	// ApproveFlag precedes the plan ID in the error of an apply that needs approval.
	ApproveFlag = "--approve "

	// ConcurrentChange marks an apply that conflicted with another change and can be retried.
	ConcurrentChange = "changed meanwhile"

	// StaleCopy marks a volume move that can be retried once the destination has deleted its old
	// copy of the volume.
	StaleCopy = "still removing an earlier"

	// Exec begins the error of a command that could not be run in an existing container.
	Exec = "exec in "
)
