package api

import (
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/swarm"
)

// Released names of requests and responses, which package control documents. New types need no alias.
//
//nolint:revive // aliases
type (
	Addresses            = control.Addresses
	Applied              = control.Applied
	ApplyRequest         = control.ApplyRequest
	Authority            = control.Authority
	BackupKey            = control.BackupKey
	BackupTarget         = control.BackupTarget
	BackupTargetRequest  = control.BackupTargetRequest
	BackupTargetResponse = control.BackupTargetResponse
	BeginRequest         = control.BeginRequest
	Beginner             = control.Beginner
	Broken               = control.Broken
	BucketSource         = control.BucketSource
	BucketState          = control.BucketState
	BuildSettings        = control.BuildSettings
	CertificateChange    = control.CertificateChange
	Change               = control.Change
	Cluster              = control.Cluster
	Configured           = control.Configured
	CopyRequest          = control.CopyRequest
	CredentialChange     = control.CredentialChange
	Done                 = control.Done
	DownRequest          = control.DownRequest
	DownResult           = control.DownResult
	Event                = control.Event
	ExecRequest          = control.ExecRequest
	FailoverPlan         = control.FailoverPlan
	Grant                = control.Grant
	HostName             = control.HostName
	Image                = control.Image
	ImagePush            = control.ImagePush
	JoinRequest          = control.JoinRequest
	JoinToken            = control.JoinToken
	KVKey                = control.KVKey
	KVKeys               = control.KVKeys
	KVLimits             = control.KVLimits
	KVPair               = control.KVPair
	KVSession            = control.KVSession
	KVValue              = control.KVValue
	LocalCluster         = control.LocalCluster
	LocalTree            = control.LocalTree
	LogLine              = control.LogLine
	MadeToken            = control.MadeToken
	NetworkPlan          = control.NetworkPlan
	NetworkRequest       = control.NetworkRequest
	NewSource            = control.NewSource
	NewerCopy            = control.NewerCopy
	NodeImages           = control.NodeImages
	OutdatedImage        = control.OutdatedImage
	Peer                 = control.Peer
	Plan                 = control.Plan
	PlanRequest          = control.PlanRequest
	PlanResult           = control.PlanResult
	PlannedMerge         = control.PlannedMerge
	PlannedNetwork       = control.PlannedNetwork
	PlannedStack         = control.PlannedStack
	Planner              = control.Planner
	PortForwardRequest   = control.PortForwardRequest
	Preview              = control.Preview
	PreviewLogin         = control.PreviewLogin
	PreviewOrder         = control.PreviewOrder
	PreviewRequest       = control.PreviewRequest
	PushedImage          = control.PushedImage
	PutKeysRequest       = control.PutKeysRequest
	Reach                = control.Reach
	Receiver             = control.Receiver
	ReceiverRequest      = control.ReceiverRequest
	Recipient            = control.Recipient
	Registry             = control.Registry
	RegistryChange       = control.RegistryChange
	RegistryRequest      = control.RegistryRequest
	RemoteSettings       = control.RemoteSettings
	RemoveKeysRequest    = control.RemoveKeysRequest
	RestorePlan          = control.RestorePlan
	RestoreStep          = control.RestoreStep
	RootCertificate      = control.RootCertificate
	Route                = control.Route
	RunOrder             = control.RunOrder
	RunRequest           = control.RunRequest
	RunStarted           = control.RunStarted
	Secret               = control.Secret
	SecretRequest        = control.SecretRequest
	SigningKey           = control.SigningKey
	SiteRestoreRequest   = control.SiteRestoreRequest
	SiteRestored         = control.SiteRestored
	SiteRestoring        = control.SiteRestoring
	SourceChange         = control.SourceChange
	SourcePurge          = control.SourcePurge
	SourceRequest        = control.SourceRequest
	SourceUpdate         = control.SourceUpdate
	StackPlan            = control.StackPlan
	Step                 = control.Step
	Token                = control.Token
	Trusted              = control.Trusted
	TrustedJobs          = control.TrustedJobs
	TrustedPeople        = control.TrustedPeople
	UnlockKey            = control.UnlockKey
	UpRequest            = control.UpRequest
	UpResult             = control.UpResult
	UpgradeLine          = control.UpgradeLine
	Upgrading            = control.Upgrading
	Usage                = control.Usage
	Variable             = control.Variable
	VariablesRequest     = control.VariablesRequest
	VariablesResult      = control.VariablesResult
	Version              = control.Version
	WaitLine             = control.WaitLine
	Webhook              = control.Webhook
)

// Error codes, headers and query parameters, which package control documents.
const (
	BackupDigestHeader = control.BackupDigestHeader
	BackupIDHeader     = control.BackupIDHeader
	CodeJoining        = control.CodeJoining
	CodeLocked         = control.CodeLocked
	CodeMissing        = control.CodeMissing
	CodeNoCluster      = control.CodeNoCluster
	CodeNotApplied     = control.CodeNotApplied
	CodeNotApproved    = control.CodeNotApproved
	CodeRemoved        = control.CodeRemoved
	CodeUnchanged      = control.CodeUnchanged
	CodeWorker         = control.CodeWorker
	EnvironmentFilter  = control.EnvironmentFilter
	MissingHeader      = control.MissingHeader
	CodeNoQuorum       = forward.CodeNoQuorum
	CodeNoLeader       = forward.CodeNoLeader
)

// ErrGoOn reports that a leader change interrupted an upgrade. Repeating the request resumes it.
var ErrGoOn = control.ErrGoOn

// PlanOf converts result to its API representation.
func PlanOf(result PlanResult, of []swarm.Node) Plan { return control.PlanOf(result, of) }

// PinOf returns the fingerprint of a DER certificate.
func PinOf(der []byte) string { return control.PinOf(der) }

// Pins returns the fingerprints of a PEM bundle's certificates.
func Pins(bundle []byte) []string { return control.Pins(bundle) }

// Pinned returns the certificate of a PEM bundle that has the given fingerprint.
func Pinned(bundle []byte, pin string) ([]byte, error) { return control.Pinned(bundle, pin) }

// Audience returns the "aud" claim that the ID tokens of CI jobs must have.
func Audience(cluster string) string { return control.Audience(cluster) }

// FiltersByEnvironment reports whether an operation accepts [EnvironmentFilter].
func FiltersByEnvironment(method, path string) bool {
	return control.FiltersByEnvironment(method, path)
}
