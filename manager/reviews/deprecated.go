package reviews

import (
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// state returns State, or translates the deprecated flags for callers that still set them.
func (r Running) state() previewenv.State {
	serving := swarm.NewRevision("", r.Commit)
	switch {
	case r.State.Phase != "":
		return r.State
	case r.BuildFailed != "":
		return previewenv.State{Phase: previewenv.Failed, Cause: changelog.BuildFailed, Stack: r.BuildFailed}
	case r.Building:
		return previewenv.State{Phase: previewenv.Building}
	case r.Healthy && r.Idle:
		return previewenv.State{Phase: previewenv.Idle, Serving: serving}
	case r.Healthy:
		return previewenv.State{Phase: previewenv.Healthy, Serving: serving}
	case r.Down:
		return previewenv.State{Phase: previewenv.Failed}
	}
	return previewenv.State{Phase: previewenv.Starting}
}

// Deed is the former name of [Action].
//
// Deprecated: Use Action.
type Deed = Action

// Look is the former name of [State].
//
// Deprecated: Use State.
type Look = State

// Proposal is the former name of [PullRequest].
//
// Deprecated: Use PullRequest.
type Proposal = PullRequest
