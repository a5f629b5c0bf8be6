package api

import (
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// Requests and results that the API exchanges with the manager.
type (
	// ApplyRequest is a request to deploy stacks from uploaded files.
	ApplyRequest = control.ApplyRequest
	// Applied is the result of an ApplyRequest.
	Applied = control.Applied
	// NewSource is a repository to watch.
	NewSource = control.NewSource
	// SourceChange is a partial update of a source.
	SourceChange = control.SourceChange
	// CredentialChange is a partial update of a credential.
	CredentialChange = control.CredentialChange
	// RegistryChange is a partial update of a container registry's settings.
	RegistryChange = control.RegistryChange
	// Secret describes an external secret or config.
	Secret = control.Secret
	// Recipient is an age public key of the cluster.
	Recipient = control.Recipient
	// RunOrder is the parsed form of a RunRequest.
	RunOrder = control.RunOrder
	// PreviewOrder is the parsed form of a PreviewRequest.
	PreviewOrder = control.PreviewOrder
	// PreviewLogin holds the stacks and credentials of a preview.
	PreviewLogin = control.PreviewLogin
	// Change is a partial update of the cluster settings.
	Change = control.Change
	// CertificateChange is a partial update of the ACME settings.
	CertificateChange = control.CertificateChange
	// Upgrading is a request for a rolling upgrade.
	Upgrading = control.Upgrading
	// PlanRequest selects the commit or directory to plan.
	PlanRequest = control.PlanRequest
	// PlanResult is the result of a PlanRequest.
	PlanResult = control.PlanResult
	// PlannedMerge describes the merge that was made for a plan.
	PlannedMerge = control.PlannedMerge
	// NetworkPlan is the part of a PlanResult for one shared network.
	NetworkPlan = control.NetworkPlan
	// StackPlan is the part of a PlanResult for one stack.
	StackPlan = control.StackPlan
	// Planner computes plans.
	Planner = control.Planner
	// Plan describes what a revision would change.
	Plan = control.Plan
	// PlannedNetwork is the part of a Plan for one shared network.
	PlannedNetwork = control.PlannedNetwork
	// PlannedStack is the part of a Plan for one stack.
	PlannedStack = control.PlannedStack
	// Step is a single change in a Plan.
	Step = control.Step
)

// Codes of a Failure that left the cluster unchanged.
const (
	CodeNotApplied  = control.CodeNotApplied  // a stack cannot be deployed as written
	CodeUnchanged   = control.CodeUnchanged   // there is no stack to deploy
	CodeNotApproved = control.CodeNotApproved // a destructive change requires approval
	CodeMissing     = control.CodeMissing     // the preview does not exist
)

// ErrGoOn reports that a leader change interrupted an upgrade. Repeating the request resumes it.
var ErrGoOn = control.ErrGoOn

// PlanOf converts result to its API representation.
func PlanOf(result PlanResult, of []swarm.Node) Plan { return control.PlanOf(result, of) }
