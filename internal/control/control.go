// Package control defines the control API's requests and responses. Its clients, its server and the
// packages that carry requests out share them, so that none has to import another. Views of the
// cluster's state are in manager/status. Package api exports the released types under aliases.
//
// The CLI links this package, so it must not import the store, gitsync or policy. The names of the
// types with JSON tags are schema names in the OpenAPI document.
package control

import (
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// ApplyRequest is a request to deploy stacks from uploaded files instead of a commit.
type ApplyRequest struct {
	Dir         string          // all or part of a repository's files; removed after the call
	Path        string          // a directory of stacks or a Compose file, relative to Dir
	Reason      string          // human-readable
	Approve     string          // the plan for which an earlier request required approval
	Source      swarm.SourceID  // the source that owns the stacks; may be empty if there is only one
	Environment string          // an environment defined in gitswarm.yaml
	Stack       swarm.StackName // empty selects all stacks under Path
	FromDocker  bool            // the stacks also run in Docker; take over their published ports
}

// Applied describes the revision that the cluster accepted for an ApplyRequest.
type Applied struct {
	Revision swarm.Revision
	Stacks   []swarm.StackName // sorted by name
}

// NewSource is a repository to watch.
type NewSource struct {
	URL         string
	Branch      string // empty means the remote's HEAD
	Path        string
	Environment string
	Poll        time.Duration // 0 means 30 s
	Credential  swarm.Credential
	Approved    bool // the first sync needs no approval

	CredentialFrom swarm.SourceID // a source of the same URL, whose credential is used if Credential is empty
}

// SourceChange is a partial update of a source. Nil fields are left unchanged.
type SourceChange struct {
	Branch, Path, Environment *string
	Poll                      *time.Duration
	Discovery                 *swarm.Discovery
	Credential                CredentialChange
}

// CredentialChange is a partial update of a credential. Empty fields are left unchanged.
type CredentialChange struct{ Username, Password, SSHKey, KnownHosts, GitHubAppID, GitHubAppKey string }

// RegistryChange is a partial update of a container registry's settings. Nil fields are left
// unchanged.
type RegistryChange struct {
	Host       string
	Credential *swarm.Credential // Username and Password; the zero value removes the credential
	PlainHTTP  *bool
	Authority  []byte // PEM
	Mirror     *string
}

// Secret describes an external secret or config whose content is stored in the cluster.
type Secret struct {
	Name    string    `json:"name"`
	Kind    string    `json:"kind" enum:"secret,config"`
	Bytes   int       `json:"bytes"`
	Changed time.Time `json:"changed"`
	By      string    `json:"by,omitempty"`
}

// Recipient is an age public key of the cluster, used to encrypt files in git.
type Recipient struct {
	Recipient string    `json:"recipient" doc:"age public key (age1…); encrypt to the first one in the list"`
	Created   time.Time `json:"created"`
	Files     []string  `json:"files,omitempty" doc:"for an old key, the files (SOURCE:PATH) that no newer key can decrypt"`

	Environment string `json:"environment,omitempty" doc:"only sources in this environment can use the key"`
}

// RunOrder is a request to start a one-off task.
type RunOrder struct {
	Service    swarm.ServiceID
	Once       swarm.Once
	User       string
	WorkingDir string
	Timeout    time.Duration
	Attached   bool // the task stops on EndRun or when this manager stops
}

// PreviewOrder is a request to deploy a preview environment.
type PreviewOrder struct {
	Name, Ref         string
	Source            swarm.SourceID
	Stacks            []swarm.StackName
	Images, Variables map[string]string
	TTL               time.Duration // 0 means the maximum allowed

	// Trusted means that Ref is a commit ID that is known not to come from a fork. Clients cannot set it.
	Trusted bool
}

// PreviewLogin holds the stacks of a preview and the credentials for accessing it.
type PreviewLogin struct {
	Stacks         []swarm.StackName
	User, Password string // empty if the preview is public
	Warnings       []string
}

// Change is a partial update of the cluster settings. Nil fields are left unchanged.
type Change struct {
	Autolock         *bool
	CertExpiry       *time.Duration
	TaskHistory      *int
	HistoryRetention *time.Duration
	SnapshotInterval *uint64
	Heartbeat        *time.Duration
	ConduitPort      *uint16
	RollbackOnErrors *bool
	EncryptTraffic   *bool // also changes the networks that exist
	AllowOutbound    *bool // in a rehearsal
	KeepRevoked      bool  // all managers can store ClusterSettings.Revoked
	PinHome          bool  // see swarm.Home
	Builds           BuildChange
	KV               KVChange
	API              APIChange
	Grant, Revoke    *swarm.Grant
	TraefikLabels    *bool
	Certificates     CertificateChange
	Balancers        *[]string // CIDRs
	Policies         *string   // see policy/rulefile
	CommitSigners    *string   // see gitsync/signature
	HTTPNodes        *string   // node label
	Login            *swarm.LoginSettings

	FloatingIP       *string
	FloatingIPNodes  *string // node label
	FloatingIPQuorum *bool
}

// CertificateChange is a partial update of the ACME settings. Nil fields are left unchanged.
type CertificateChange struct {
	Authority *string // URL of an ACME directory, "off", or empty for Let's Encrypt
	Email     *string
	Roots     *string // PEM
	ByDNS     *bool

	EABKeyID, EABHMACKey *string // external account binding
}

// Upgrading is a request for a rolling upgrade of the daemons.
type Upgrading struct {
	Binary string         // absolute path on each node; empty means where its daemon was started from
	Digest string         // "sha256:…" of the binary; empty means any
	Nodes  []swarm.NodeID // empty means all
	Check  bool           // dry run
}

// Codes of a failure.Failure that left the cluster unchanged.
const (
	CodeNotApplied  = "refused"    // a stack cannot be deployed as written
	CodeUnchanged   = "unchanged"  // there is no stack to deploy
	CodeNotApproved = "approval"   // a destructive change requires approval
	CodeSuperseded  = "superseded" // the preview has a later commit
	CodeMissing     = "missing"    // the preview does not exist
	CodeConcurrent  = "concurrent" // an apply conflicted with another change, and can be retried
	CodeStaleCopy   = "stale-copy" // a move can be retried once the destination has deleted its old copy
	CodeExec        = "exec"       // the container was created, but the command could not be run in it
)

// A PlanError is the failure of an apply that must be repeated with the ID of a plan. The API reports the
// ID as the value of an error detail at PlanLocation.
type PlanError struct {
	Plan string
	Err  error
}

// PlanLocation names the parameter that takes the ID.
const PlanLocation = "query.approve"

func (e *PlanError) Error() string { return e.Err.Error() }

func (e *PlanError) Unwrap() error { return e.Err }

// ErrGoOn reports that a leader change interrupted an upgrade. Repeating the request resumes it.
var ErrGoOn = errors.New("the leader changed; repeat the request to continue the upgrade")
