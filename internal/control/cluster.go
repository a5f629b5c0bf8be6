package control

import "github.com/gitswarm/gitswarm/manager/status"

// Cluster is what all machines share, as users see it. No key and no token is
// in it.
type Cluster struct {
	ID               string   `json:"id"`
	Epoch            string   `json:"epoch,omitempty" doc:"begins with each restore; absent if the cluster was never restored"`
	Managers         int      `json:"managers"`
	Nodes            int      `json:"nodes"`
	Autolock         bool     `json:"autolock"`
	CertExpiry       string   `json:"certExpiry"`
	TaskHistory      int      `json:"taskHistory"`
	HistoryRetention string   `json:"historyRetention,omitempty" doc:"how long changes and audit events are kept"`
	SnapshotInterval uint64   `json:"snapshotInterval" doc:"number of Raft log entries between snapshots"`
	Heartbeat        string   `json:"heartbeat"`
	AddressPool      []string `json:"addressPool,omitempty" doc:"omitted if the default pool is used"`
	DataPort         uint16   `json:"dataPort" doc:"UDP port for container traffic between nodes"`
	WireGuardPort    uint16   `json:"wireguardPort" doc:"UDP port for encrypted networks; the next port is also used"`
	EncryptTraffic   bool     `json:"encryptTraffic,omitempty" doc:"whether new networks are encrypted by default"`
	AllowOutbound    bool     `json:"allowOutbound,omitempty" doc:"whether the containers of a rehearsal may connect to other hosts"`
	RollbackOnErrors bool     `json:"rollbackOnErrors,omitempty" doc:"whether rollouts are judged by their HTTP error rate, unless a service overrides it"`
	TraefikLabels    bool     `json:"traefikLabels,omitempty" doc:"whether Traefik labels define routes"`
	ACMEURL          string   `json:"acmeUrl,omitempty" doc:"ACME directory of the CA that issues TLS certificates; defaults to Let's Encrypt"`
	ACMEEmail        string   `json:"acmeEmail,omitempty"`
	ACMEEABKeyID     string   `json:"acmeEabKeyId,omitempty" doc:"key ID of the ACME external account binding"`
	ACMEByDNS        bool     `json:"acmeByDns,omitempty" doc:"whether all domains are validated with the DNS-01 challenge"`
	LoadBalancers    []string `json:"loadBalancers,omitempty" doc:"CIDRs of external load balancers that are trusted to report the client address"`
	Pins             []string `json:"pins,omitempty" doc:"fingerprints of the trusted root certificates, oldest first; two during a CA rotation"`

	CommitSigners []string `json:"commitSigners,omitempty" doc:"names of the trusted commit signers; if empty, signatures are not required"`
	Policies      string   `json:"policies,omitempty" doc:"cluster-wide policy rules, as submitted"`
	HTTPNodes     string   `json:"httpNodes,omitempty" doc:"label that selects the nodes serving HTTP routes; defaults to all nodes"`
	ProviderSettings
	BuildSettings
	KVLimits
	RemoteSettings

	FloatingIP       string `json:"floatingIp,omitempty" doc:"address that one healthy ingress node holds at a time"`
	FloatingIPNodes  string `json:"floatingIpNodes,omitempty" doc:"label that selects the ingress nodes that may hold it"`
	FloatingIPQuorum bool   `json:"floatingIpQuorum" doc:"whether a node needs a majority to take it"`

	Awaited []status.Awaited `json:"awaited,omitempty" doc:"nodes without a certificate from the newest root; older roots remain trusted until this list is empty"`
}

// JoinToken lets machines in.
type JoinToken struct {
	Role    string `json:"role"`
	Token   string `json:"token"`
	Command string `json:"command" doc:"command to run on the joining host"`
}

// UnlockKey is what a manager needs to start while autolock is on.
type UnlockKey struct {
	Key string `json:"key,omitempty" doc:"empty if autolock is off"`
}

// UpgradeLine is one step of an upgrade, or its end. An answer without an end
// is to be asked for again: the daemon that gave it was replaced, or another
// manager goes on.
type UpgradeLine struct {
	Text string `json:"text,omitempty"`
	Done bool   `json:"done,omitempty"`
}

// Configured is what a change of the cluster led to.
type Configured struct {
	Cluster   Cluster `json:"cluster"`
	UnlockKey string  `json:"unlockKey,omitempty" doc:"set if this request enabled autolock"`
}

// MissingHeader has how many blobs of the cluster are not in a backup, because no
// manager that answered had them.
const MissingHeader = "Gitswarm-Missing"

// ProviderSettings is the API representation of the OIDC settings. It contains no secrets.
type ProviderSettings struct {
	OIDCIssuer   string `json:"oidcIssuer,omitempty" doc:"OpenID provider for logging in to the web UI"`
	OIDCClientID string `json:"oidcClientId,omitempty" doc:"the cluster's client ID at the provider"`
	OIDCGroups   string `json:"oidcGroups,omitempty" doc:"claim that lists a user's groups; defaults to groups"`
	OIDCScopes   string `json:"oidcScopes,omitempty" doc:"space-separated scopes requested in addition to openid; defaults to email, profile and groups"`
}
