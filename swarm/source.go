package swarm

import "time"

// Source is a repository, a branch and a path that are watched.
type Source struct {
	ID          SourceID      `cbor:"1,keyasint,omitempty"`
	URL         string        `cbor:"2,keyasint,omitempty"`  // without credentials
	Branch      string        `cbor:"3,keyasint,omitempty"`  // empty means the remote's HEAD
	Path        string        `cbor:"4,keyasint,omitempty"`  // folder within the tree; empty means its root
	Environment string        `cbor:"5,keyasint,omitempty"`  // of gitswarm.yaml
	Credential  Digest        `cbor:"6,keyasint,omitempty"`  // sealed blob: Credential
	Poll        time.Duration `cbor:"7,keyasint,omitempty"`  // 30 s unless set
	Approved    bool          `cbor:"8,keyasint,omitempty"`  // its first sync may act
	Suspended   string        `cbor:"9,keyasint,omitempty"`  // why, or empty
	Status      SourceStatus  `cbor:"10,keyasint,omitempty"` // written by gitsync
	Created     time.Time     `cbor:"11,keyasint,omitzero"`

	Discovery Discovery `cbor:"80,keyasint,omitempty"` // how stacks are found; kept until an operator changes it

	Proposals []UpdateProposal `cbor:"235,keyasint,omitempty"` // pull requests for image updates, by stack

	Reviews    []Review `cbor:"190,keyasint,omitempty"` // what was done for open pull requests, by number
	Unreviewed string   `cbor:"191,keyasint,omitempty"` // why the forge does not take or tell what it should of them
	Unreported string   `cbor:"192,keyasint,omitempty"` // why it does not take the status of a commit

	Statuses StatusProgress `cbor:"370,keyasint,omitzero" json:",omitzero"`

	// PreviewContext is the name of the commit statuses of previews. It is kept, because branch protection refers to it.
	PreviewContext string `cbor:"520,keyasint,omitempty" json:",omitempty"`

	// Separated is the ScopeName for which all that its stacks share has a grant. While it is empty, they find
	// networks, volumes and secrets in the whole cluster, as in release 0.5.0.
	Separated string `cbor:"600,keyasint,omitempty" json:",omitempty"`

	Refreshes []StackRefresh `cbor:"261,keyasint,omitempty" json:",omitempty"` // the progress of Status.Refresh, by stack
}

// StatusProgress says which of a source's commit statuses are left to post, so that a new leader continues there.
type StatusProgress struct {
	Enabled bool   `cbor:"1,keyasint,omitempty"`
	Forge   string `cbor:"2,keyasint,omitempty"` // from gitswarm.yaml, for when that file is broken
	Secret  string `cbor:"3,keyasint,omitempty"` // likewise: the name of the secret with the API token
	Suffix  string `cbor:"4,keyasint,omitempty"` // of the status name, if another source had the plain one

	Through   uint64     `cbor:"5,keyasint,omitempty"` // ID of the newest change that was examined
	Variables []uint64   `cbor:"6,keyasint,omitempty"` // IDs of open variable changes, whose commit is not certain yet
	Commits   []Revision `cbor:"7,keyasint,omitempty"` // that lack their final status, oldest first
}

// Review is what the cluster did for an open pull request.
type Review struct {
	Number  int    `cbor:"1,keyasint,omitempty"`
	About   string `cbor:"2,keyasint,omitempty"` // sum of what the comment was made from
	Text    string `cbor:"3,keyasint,omitempty"` // sum of the comment
	Comment int64  `cbor:"4,keyasint,omitempty"` // its id at the forge
	Preview string `cbor:"5,keyasint,omitempty"` // commit whose preview was started, or refused
	Refused string `cbor:"6,keyasint,omitempty"` // why that commit, or Declined, has no preview

	Declined string `cbor:"520,keyasint,omitempty" json:",omitempty"` // commit for which a client's request was refused
	Shared   bool   `cbor:"521,keyasint,omitempty" json:",omitempty"` // a share link of the preview may be on the forge

	Last   ReviewPreview `cbor:"522,keyasint,omitzero" json:",omitzero"`
	Status ReviewStatus  `cbor:"523,keyasint,omitzero" json:",omitzero"`
}

// ReviewPreview is what is remembered of a pull request's preview, to explain a long wait or its absence.
type ReviewPreview struct {
	Commit  string `cbor:"1,keyasint,omitempty"` // that it was requested to run
	Expires int64  `cbor:"2,keyasint,omitempty"` // Unix time; zero once the preview is gone
	Expired bool   `cbor:"3,keyasint,omitempty"` // it is gone, and was not removed early

	Phase string `cbor:"4,keyasint,omitempty"` // set while it is building or starting
	Since int64  `cbor:"5,keyasint,omitempty"` // Unix time at which it was first seen in Phase with Commit
}

// ReviewStatus is the newest commit status of a pull request's preview.
type ReviewStatus struct {
	Commit string `cbor:"1,keyasint,omitempty"`
	State  string `cbor:"2,keyasint,omitempty"` // pending, success, failure or canceled
	Sum    string `cbor:"3,keyasint,omitempty"` // of the whole status; empty until the forge has accepted it
}

// Discovery says which files of a repository are stacks.
type Discovery int

// The rules, by age. A source keeps the one that it was added under.
const (
	DiscoverFirstLevel Discovery = 0 // compose.yaml and its kin, directly below the path
	DiscoverAll        Discovery = 1 // the names that people use, at any depth
)

// SourceStatus is what gitsync last saw of a source.
type SourceStatus struct {
	Head    Revision  `cbor:"1,keyasint,omitempty"` // the newest commit that was read
	Seen    time.Time `cbor:"2,keyasint,omitzero"`  // when the remote last answered
	Problem string    `cbor:"3,keyasint,omitempty"` // why the newest commit could not be read
	Since   time.Time `cbor:"4,keyasint,omitzero"`  // when Problem began
	Scope   string    `cbor:"5,keyasint,omitempty"` // branch and path that Head was read under; a change is guarded
	Removed []Removal `cbor:"6,keyasint,omitempty"` // what commits took away without being asked, within the last day, oldest first

	PassedOver []Finding  `cbor:"80,keyasint,omitempty"` // files that look like stacks and are none, with the reason
	Overtaken  []Revision `cbor:"81,keyasint,omitempty"` // the last commits that Head followed, read or not, the newest last

	Environment string `cbor:"260,keyasint,omitempty"` // inferred from gitswarm.yaml if the source selects none

	Rules *DeployRules `cbor:"240,keyasint,omitempty"` // as of Head; nil if there are none

	Refresh Refresh `cbor:"261,keyasint,omitzero" json:",omitzero"` // as of Head

	Refused       []Revision `cbor:"210,keyasint,omitempty"` // recent commits that were refused as a whole, newest last
	RefusedReason string     `cbor:"211,keyasint,omitempty"` // of the last of Refused; empty once a later commit was accepted
}

// Refresh replaces the data of an environment with that of another on a schedule.
type Refresh struct {
	From     string `cbor:"1,keyasint,omitempty"` // name of the environment; empty if there is no refresh
	Schedule string `cbor:"2,keyasint,omitempty"` // cron expression
	TimeZone string `cbor:"3,keyasint,omitempty"` // of Schedule; empty means UTC
}

// StackRefresh is the progress of the scheduled refreshes of one stack.
type StackRefresh struct {
	Stack   StackName      `cbor:"1,keyasint,omitempty"`
	Setting Refresh        `cbor:"2,keyasint,omitzero"` // another one starts the schedule anew
	Since   time.Time      `cbor:"3,keyasint,omitzero"` // all scheduled times up to this one have been dealt with
	Problem RefreshProblem `cbor:"4,keyasint,omitzero"`
	Blocked bool           `cbor:"5,keyasint,omitempty"` // Problem prevents every run, as opposed to being the result of one
}

// RefreshProblem is why a stack has not got fresh data.
type RefreshProblem struct {
	Text    string `cbor:"1,keyasint,omitempty"`
	Command string `cbor:"2,keyasint,omitempty"` // the remedy, unless Text has it
}

// Removal is what one commit took away.
type Removal struct {
	At       time.Time `cbor:"1,keyasint,omitzero"`
	Stacks   int       `cbor:"2,keyasint,omitempty"`
	Services int       `cbor:"3,keyasint,omitempty"`

	// Service is set if the removal is that of one service from a stack that stays. Each has its own Removal.
	Service ServiceID `cbor:"393,keyasint,omitempty" json:",omitempty"`
}

// Credential opens a repository. It is kept sealed and shown to nobody.
type Credential struct {
	Username   string `cbor:"1,keyasint,omitempty"`
	Password   string `cbor:"2,keyasint,omitempty"` // or token
	SSHKey     []byte `cbor:"3,keyasint,omitempty"` // PEM
	KnownHosts []byte `cbor:"4,keyasint,omitempty"` // OpenSSH known_hosts

	// A GitHub App replaces Password with short-lived installation tokens.
	GitHubAppID  string `cbor:"230,keyasint,omitempty"` // app ID or client ID
	GitHubAppKey []byte `cbor:"231,keyasint,omitempty"` // PEM
}

// Grant is an operator's leave for a stack to do what policy refuses.
type Grant struct {
	Stack   StackName `cbor:"1,keyasint,omitempty"`
	Service string    `cbor:"2,keyasint,omitempty"` // empty means all of the stack's
	Rule    string    `cbor:"3,keyasint,omitempty"` // the rule's name
	Value   string    `cbor:"4,keyasint,omitempty"` // what of it: a path, a capability; empty means any
}
