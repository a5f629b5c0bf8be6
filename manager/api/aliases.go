package api

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// These are types of package status, which decides what users see of the cluster.

type (
	// Snapshot is what the page and waits are decided from.
	Snapshot = status.Snapshot
	// Status is the page of `gitswarm status`.
	Status = status.Status
	// Stack is a stack as users see it.
	Stack = status.Stack
	// Service is a service as users see it.
	Service = status.Service
	// Rollout is a rollout that goes on or is over.
	Rollout = status.Rollout
	// Diff is what a rollout changed of a stack.
	Diff = status.Diff
	// Source is a watched repository as users see it.
	Source = status.Source
	// Problem is one line of the page's top.
	Problem = status.Problem
	// StackProblem is why the newest commit of a stack is not rolled out.
	StackProblem = status.StackProblem
	// Finding is one thing to say about a compose file.
	Finding = status.Finding
	// Count is how many of how many are well.
	Count = status.Count
	// Runtime is how a stack runs, whatever git says.
	Runtime = status.Runtime
	// Sync is how what runs relates to what git says.
	Sync = status.Sync
	// Task is a task as `gitswarm ps` shows it.
	Task = status.Task
	// Node is a machine as users see it.
	Node = status.Node
	// Volume is a named volume on a node.
	Volume = status.Volume
	// VolumeMove is how far a volume is on its way to another node.
	VolumeMove = status.VolumeMove
	// Network is a network as users see it.
	Network = status.Network
	// NetworkIPv6 is what a network has beside its IPv4 addresses.
	NetworkIPv6 = status.NetworkIPv6
	// NetworkService is a service's addresses on a network.
	NetworkService = status.NetworkService
	// NetworkTask is a task's addresses on a network.
	NetworkTask = status.NetworkTask
	// Inspection is all that is known of a stack, service or task.
	Inspection = status.Inspection
	// Path is the way from one service to another, as far as it was checked.
	Path = status.Path
	// Hop is one part of a Path.
	Hop = status.Hop
	// Awaited is a node that keeps an old root trusted.
	Awaited = status.Awaited
	// Membership is how a machine stands in a cluster.
	Membership = status.Membership
	// Standing is what a daemon knows of its machine's membership.
	Standing = status.Standing
	// Place is how this machine stands in a cluster.
	Place = status.Place
	// Leaderless is what a manager says while none leads.
	Leaderless = status.Leaderless
	// Member is a manager as another one knows it.
	Member = status.Member
	// Outcome is how a wait ended.
	Outcome = status.Outcome
	// Goal is what a wait waits for.
	Goal = status.Goal
	// Sight is what a wait has observed of its revision.
	//
	// Deprecated: use status.Progress.
	Sight = status.Progress
)

// The memberships of a machine.
const (
	InNone    = status.InNone
	IsLocked  = status.IsLocked
	IsJoining = status.IsJoining
	IsRemoved = status.IsRemoved
	IsWorker  = status.IsWorker
	IsManager = status.IsManager
)

// The runtimes of a stack or service.
const (
	RuntimeHealthy  = status.RuntimeHealthy
	RuntimeDegraded = status.RuntimeDegraded
	RuntimeDown     = status.RuntimeDown
	RuntimeUnknown  = status.RuntimeUnknown
	RuntimeStopped  = status.RuntimeStopped
	RuntimeIdle     = status.RuntimeIdle
)

// The syncs of a stack.
const (
	Synced     = status.Synced
	Rolling    = status.Rolling
	RolledBack = status.RolledBack
	Refused    = status.Refused
	Waiting    = status.Waiting
	Suspended  = status.Suspended
	Stale      = status.Stale
	Failed     = status.Failed
	Paused     = status.Paused
)

// The exit codes of `status --wait`.
const (
	CodeHealthy    = status.CodeHealthy
	CodeError      = status.CodeError
	CodeFailed     = status.CodeFailed
	CodeTimeout    = status.CodeTimeout
	CodeRefused    = status.CodeRefused
	CodeSuperseded = status.CodeSuperseded
	CodeHeld       = status.CodeHeld
)

// NewStatus computes the page of `gitswarm status`.
func NewStatus(s Snapshot) Status { return status.New(s) }

// Page is what an admin reads of the cluster now, for those within this process.
func (s *Server) Page(ctx context.Context) Status { return status.New(s.snapshot(ctx).Snapshot) }

// Snapshot is what Page is computed from. Alerts use it, so that they know everything that status does.
func (s *Server) Snapshot(ctx context.Context) Snapshot { return s.snapshot(ctx).Snapshot }

// Conditions lists what is wrong with services now, for those within this process.
func (s *Server) Conditions(ctx context.Context) []status.Condition {
	return s.snapshot(ctx).Conditions()
}

// Matches reports whether text names the revision, see status.Matches.
func Matches(revision swarm.Revision, text string) bool { return status.Matches(revision, text) }

// Ago writes a span for people: "12s", "4m", "3h", "9d".
func Ago(d time.Duration) string { return status.Ago(d) }

// lookup is a snapshot in which requests find what they name.
type lookup struct{ Snapshot }
