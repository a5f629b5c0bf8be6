package swarm

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Cluster is what all its nodes share. It is one row of the state.
type Cluster struct {
	ID         string          `cbor:"1,keyasint,omitempty"` // random; its first manager gives it
	Settings   ClusterSettings `cbor:"2,keyasint,omitempty"`
	Authority  Authority       `cbor:"3,keyasint,omitempty"`
	Tokens     JoinTokens      `cbor:"4,keyasint,omitempty"`
	UnlockKey  []byte          `cbor:"5,keyasint,omitempty"` // autolock: each manager wraps its data keys in it; nil means that it is off
	SecretName []byte          `cbor:"6,keyasint,omitempty"` // the key that names secrets: managers must agree on digests
	Version    uint64          `cbor:"7,keyasint,omitempty"` // raft index of its last change; a command on an older one is stale
	KeyEdition uint64          `cbor:"8,keyasint,omitempty"` // of the keys that nodes should have for their conduits
	KeysSince  time.Time       `cbor:"9,keyasint,omitzero"`  // when KeyEdition began

	// Rehearsal marks a trial restore of another cluster, which may still be running. It must not
	// act on anything that the two share.
	Rehearsal bool `cbor:"20,keyasint,omitempty"`

	Epoch Epoch `cbor:"21,keyasint,omitempty" json:",omitempty"`
	// RestoredFrom is when the state that Epoch began with was backed up. The records are complete
	// up to then.
	RestoredFrom time.Time `cbor:"22,keyasint,omitzero" json:",omitzero"`
	// SupersededBy is the later epoch that was found on one of the cluster's backup targets: the
	// cluster was restored elsewhere. Like a rehearsal, it must not act on anything that the two share.
	SupersededBy Epoch `cbor:"23,keyasint,omitempty" json:",omitempty"`

	FloatingIP FloatingIP `cbor:"230,keyasint,omitzero"`
}

// Offline reports whether the cluster's containers may not connect to other hosts. Those of a rehearsal have
// production's credentials and queues.
func (c Cluster) Offline() bool { return c.Rehearsal && !c.Settings.Outbound }

// ClusterSettings is what `init` is told and `cluster set` changes. Zero means
// the default.
type ClusterSettings struct {
	CertExpiry       time.Duration `cbor:"1,keyasint,omitempty"` // of node certificates; 90 days unless set, a minute at least
	TaskHistory      int           `cbor:"2,keyasint,omitempty"` // ended tasks kept for each slot; 5 unless set
	SnapshotInterval uint64        `cbor:"3,keyasint,omitempty"` // log entries between snapshots; 4096 unless set
	Heartbeat        time.Duration `cbor:"4,keyasint,omitempty"` // of agents; 800 ms unless set, 100 ms at least
	AddressPool      []string      `cbor:"5,keyasint,omitempty"` // CIDRs that networks get their subnets from
	DataPort         uint16        `cbor:"6,keyasint,omitempty"` // VXLAN; 4789 unless set
	ConduitPort      uint16        `cbor:"7,keyasint,omitempty"` // WireGuard, and the next port too; 23770 unless set

	TraefikLabels bool                `cbor:"8,keyasint,omitempty"`  // they give services routes
	Certificates  CertificateSettings `cbor:"9,keyasint,omitzero"`   // of host names
	Balancers     []string            `cbor:"10,keyasint,omitempty"` // CIDRs of those in front of the machines: they say who a client is, by PROXY protocol or X-Forwarded-*

	CommitSigners string `cbor:"11,keyasint,omitempty"` // whose commits count, see gitsync/signature; empty means everybody's
	HTTPNodes     string `cbor:"12,keyasint,omitempty"` // label of the nodes that answer host names, "edge" or "edge=yes"; empty means all
	Policies      string `cbor:"13,keyasint,omitempty"` // rules for the stacks of all sources, see policy/rulefile

	RollbackOnErrors bool `cbor:"170,keyasint,omitempty"` // default of Service.RollbackOnErrors; set when a cluster is created

	Local bool `cbor:"250,keyasint,omitempty"` // created by `gitswarm up`, and has never had a stack from git

	Login LoginSettings `cbor:"14,keyasint,omitzero"` // to the web page, without a token

	Builds BuildSettings `cbor:"210,keyasint,omitzero"`

	Grants []ClusterGrant `cbor:"265,keyasint,omitempty"` // oldest first
	API    APISettings    `cbor:"266,keyasint,omitzero"`

	FloatingIP FloatingIPSettings `cbor:"230,keyasint,omitzero"`

	KV KVLimits `cbor:"300,keyasint,omitzero"`

	HistoryRetention time.Duration `cbor:"375,keyasint,omitempty" json:",omitempty"` // of changes and audit events; a year unless set

	Revoked []Grant `cbor:"603,keyasint,omitempty" json:",omitempty"` // of built-in rules; no new container gets what they allowed

	// Detached has the environments of removed sources whose stacks still exist, unless that is the home.
	Detached map[SourceID]string `cbor:"604,keyasint,omitempty" json:",omitempty"`

	Home      Home `cbor:"600,keyasint,omitzero" json:",omitzero"`
	Plaintext bool `cbor:"601,keyasint,omitempty" json:",omitempty"` // only networks that ask for it are encrypted
	Outbound  bool `cbor:"602,keyasint,omitempty" json:",omitempty"` // the containers of a rehearsal may connect to other hosts
}

// LoginSettings name the OpenID provider at which people log in.
type LoginSettings struct {
	Issuer string `cbor:"1,keyasint,omitempty"` // URL, as the provider writes it; empty means that there is none
	Client string `cbor:"2,keyasint,omitempty"` // id by which the provider knows the cluster
	Secret string `cbor:"3,keyasint,omitempty"` // of that client; some have none
	Groups string `cbor:"4,keyasint,omitempty"` // claim that lists a person's groups; "groups" unless set

	Scopes string `cbor:"210,keyasint,omitempty"` // space-separated, requested in addition to openid; empty selects the defaults
}

// AnswersHostNames reports whether a node is one of HTTPNodes.
func (s ClusterSettings) AnswersHostNames(node Node) bool {
	label, want, exact := strings.Cut(s.HTTPNodes, "=")
	value, labelled := node.Labels[label]
	return label == "" || labelled && (!exact || value == want)
}

// Routes are those of a service that the cluster takes.
func (s ClusterSettings) Routes(all []Route) []Route {
	if s.TraefikLabels || !slices.ContainsFunc(all, func(r Route) bool { return r.Labels }) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(r Route) bool { return r.Labels })
}

// defaultConduitPort and the next one are assigned to nothing (IANA), and lower
// than those that Linux gives to connections. WireGuard's usual 51820 is taken
// on many machines.
const defaultConduitPort = 23770

// Defaulted fills in what was not set. An empty AddressPool stays: the
// allocator has its own.
func (s ClusterSettings) Defaulted() ClusterSettings {
	s.CertExpiry = cmp.Or(s.CertExpiry, 90*24*time.Hour)
	s.TaskHistory = cmp.Or(s.TaskHistory, 5)
	s.SnapshotInterval = cmp.Or(s.SnapshotInterval, 4096)
	s.Heartbeat = cmp.Or(s.Heartbeat, 800*time.Millisecond)
	s.DataPort = cmp.Or(s.DataPort, 4789)
	s.ConduitPort = cmp.Or(s.ConduitPort, defaultConduitPort)
	return s
}

// Authority is the cluster's certificate authority. Its Key is secret: it is
// in the log, in snapshots (both sealed) and in managers' memory, nowhere else.
type Authority struct {
	Certificate []byte `cbor:"1,keyasint,omitempty"` // PEM: what new certificates are signed by
	Key         []byte `cbor:"2,keyasint,omitempty"` // PEM
	Trust       []byte `cbor:"3,keyasint,omitempty"` // PEM: every root that is trusted, oldest first; one unless a rotation is under way
	Cross       []byte `cbor:"4,keyasint,omitempty"` // PEM: Certificate, signed by the root before it, that root, and so on back to the oldest, while a rotation is under way
}

// JoinTokens let machines in. They are secret.
type JoinTokens struct {
	Worker  string `cbor:"1,keyasint,omitempty"`
	Manager string `cbor:"2,keyasint,omitempty"`
}

// The roles of nodes.
const (
	RoleManager = "manager"
	RoleWorker  = "worker"
)

// UserRole is what a user may do by a token.
type UserRole string

// The roles of users; each may do what those before it may.
const (
	UserViewer   UserRole = "viewer"   // reads, no secrets
	UserCI       UserRole = "ci"       // plans; syncs a source, reads its stacks' status and logs
	UserOperator UserRole = "operator" // nodes, stacks, sources
	UserAdmin    UserRole = "admin"    // tokens, certificates, unlock keys
)

// UserToken is a user's right to use the control API from afar. The token
// itself is shown once and kept by nobody.
type UserToken struct {
	ID      string    `cbor:"1,keyasint,omitempty"` // public part of the token
	Name    string    `cbor:"2,keyasint,omitempty"` // whose it is, for people
	Role    UserRole  `cbor:"3,keyasint,omitempty"`
	Source  SourceID  `cbor:"4,keyasint,omitempty"` // the one source it may act on, or an EnvironmentScope; empty means all
	Hash    []byte    `cbor:"5,keyasint,omitempty"` // SHA-256 of its secret part, which has 256 bits of chance
	Created time.Time `cbor:"6,keyasint,omitzero"`
	Expires time.Time `cbor:"7,keyasint,omitzero"`

	// Who has it, in place of a secret: one of these at most. It has no Hash then, and does not expire.
	Jobs   *TrustedJobs   `cbor:"8,keyasint,omitempty"`
	People *TrustedPeople `cbor:"9,keyasint,omitempty"`

	Logouts []Session `cbor:"600,keyasint,omitempty" json:",omitempty"` // of sessions that have not expired yet, oldest first
	// LoggedOut ends all sessions that began up to then. It replaces the oldest of too many Logouts.
	LoggedOut time.Time `cbor:"601,keyasint,omitzero" json:",omitzero"`
}

// SessionAge is the longest that a session of the web UI lasts.
const SessionAge = 12 * time.Hour

// Session identifies a login to the web UI by its start in Unix nanoseconds. Zero means none.
type Session int64

// Began returns when the user logged in.
func (s Session) Began() time.Time { return time.Unix(0, int64(s)).UTC() }

// Ended reports whether the user has logged out of a session that began with the token.
func (t UserToken) Ended(s Session) bool {
	return s != 0 && (!s.Began().After(t.LoggedOut) || slices.Contains(t.Logouts, s))
}

// Secretless reports whether a token stands for jobs or people who show something else.
func (t UserToken) Secretless() bool { return t.Jobs != nil || t.People != nil }

// Expired reports whether a token is worth nothing any more.
func (t UserToken) Expired(now time.Time) bool { return !t.Secretless() && !now.Before(t.Expires) }

// TrustedPeople log in at the cluster's OpenID provider. One field is set beside Issuer.
type TrustedPeople struct {
	Email  string `cbor:"1,keyasint,omitempty"` // which the provider has verified
	Domain string `cbor:"2,keyasint,omitempty"` // of such an address: "example.org"
	Group  string `cbor:"3,keyasint,omitempty"` // as the provider names it
	Issuer string `cbor:"4,keyasint,omitempty"` // URL of the provider: another one's people are others
}

// TrustedJobs are CI jobs of one repository: they show the ID token that their forge has
// signed for them.
type TrustedJobs struct {
	Forge        ForgeKind `cbor:"1,keyasint,omitempty"`
	Issuer       string    `cbor:"2,keyasint,omitempty"` // URL; the forge publishes its keys there
	Repository   string    `cbor:"3,keyasint,omitempty"` // "org/stacks"
	Ref          string    `cbor:"4,keyasint,omitempty"` // "refs/heads/main"; empty means every one
	RepositoryID string    `cbor:"5,keyasint,omitempty"` // the forge's, from the first job on: another repository may get the name
}

// ForgeKind is a kind of git server that signs ID tokens for CI jobs.
type ForgeKind string

// The forges that do; others have jobs use a secret.
const (
	GitHub  ForgeKind = "github"
	GitLab  ForgeKind = "gitlab"
	Forgejo ForgeKind = "forgejo"
)

// GenericResource is something that a node has and a task may reserve: a
// number of kind, or named pieces of it.
type GenericResource struct {
	Kind  string   `cbor:"1,keyasint,omitempty"` // "gpu"
	Count int64    `cbor:"2,keyasint,omitempty"` // of pieces without names, or of what is reserved
	Names []string `cbor:"3,keyasint,omitempty"` // sorted; of a node, of a task that was given them, or of a service that reserves these alone

	Numbered bool `cbor:"4,keyasint,omitempty"` // of a service: its tasks are told pieces without names by their numbers, from 0
}

// AllPieces is the Count of a service's reservation of all that a node has of a kind.
const AllPieces = -1
