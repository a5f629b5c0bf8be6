package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/gitsync/signature"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/login"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	configureBody struct {
		Autolock         *bool   `json:"autolock,omitempty"`
		CertExpiry       string  `json:"certExpiry,omitempty" maxLength:"32" doc:"duration, such as 2160h"`
		TaskHistory      *int    `json:"taskHistory,omitempty" minimum:"1" maximum:"100"`
		HistoryRetention string  `json:"historyRetention,omitempty" maxLength:"32" doc:"how long to keep changes and audit events, such as 90d"`
		SnapshotInterval *uint64 `json:"snapshotInterval,omitempty" minimum:"1" maximum:"10000000"`
		Heartbeat        string  `json:"heartbeat,omitempty" maxLength:"32" doc:"duration, such as 800ms"`
		WireGuardPort    *uint16 `json:"wireguardPort,omitempty" minimum:"1" maximum:"65534" doc:"UDP port for encrypted networks; the next port is also used"`
		RollbackOnErrors *bool   `json:"rollbackOnErrors,omitempty" doc:"judge rollouts by their HTTP error rate"`
		EncryptTraffic   *bool   `json:"encryptTraffic,omitempty" doc:"encrypt the networks that do not decide for themselves, including those that exist"`
		AllowOutbound    *bool   `json:"allowOutbound,omitempty" doc:"let the containers of a rehearsal connect to other hosts"`
		TraefikLabels    *bool   `json:"traefikLabels,omitempty" doc:"create routes from Traefik labels"`
		Force            bool    `json:"force,omitempty" doc:"enable Traefik labels even if other Traefik behavior is lost, including access protection"`
		ACMEURL          *string `json:"acmeUrl,omitempty" maxLength:"2048" doc:"ACME directory of the CA that issues TLS certificates; off to use the cluster's own CA; empty for Let's Encrypt"`
		ACMEEmail        *string `json:"acmeEmail,omitempty" maxLength:"320" doc:"contact address for the ACME account; setting it enables Let's Encrypt"`
		ACMERoots        *string `json:"acmeRoots,omitempty" maxLength:"262144" doc:"PEM root certificates for verifying the ACME server"`
		ACMEEABKeyID     *string `json:"acmeEabKeyId,omitempty" maxLength:"1024" doc:"key ID of the ACME external account binding; empty removes the binding"`
		ACMEEABHMACKey   *string `json:"acmeEabHmacKey,omitempty" maxLength:"4096" doc:"HMAC key of the binding, in base64url; never returned"`
		ACMEByDNS        *bool   `json:"acmeByDns,omitempty" doc:"validate all domains with the DNS-01 challenge instead of HTTP-01 on port 80"`

		LoadBalancers *[]string `json:"loadBalancers,omitempty" maxItems:"1000" doc:"addresses or CIDRs of external load balancers that are trusted to report the client address"`
		CommitSigners *string   `json:"commitSigners,omitempty" maxLength:"262144" doc:"trusted commit signers, as OpenSSH allowed_signers lines or armored OpenPGP keys; if empty, signatures are not required"`
		Policies      *string   `json:"policies,omitempty" maxLength:"262144" doc:"cluster-wide policy rules, in the format of a file in .gitswarm/policies; empty removes them"`
		HTTPNodes     *string   `json:"httpNodes,omitempty" maxLength:"255" doc:"label (NAME or NAME=VALUE) that selects the nodes serving HTTP routes; empty selects all nodes"`
		login.ProviderChange
		BuildSettingsChange
		KVLimitsChange
		RemoteSettingsChange

		FloatingIP       *string `json:"floatingIp,omitempty" maxLength:"64" doc:"IPv4 or IPv6 address that one healthy ingress node holds at a time; empty removes it"`
		FloatingIPNodes  *string `json:"floatingIpNodes,omitempty" maxLength:"255" doc:"label (NAME or NAME=VALUE) that selects the ingress nodes that may hold it; empty selects all"`
		FloatingIPQuorum *bool   `json:"floatingIpQuorum,omitempty" doc:"require a majority to take it; if false, each side of a partition has a holder"`
	}
	rotateBody struct {
		Rotate bool `json:"rotate,omitempty" doc:"generate a new key and invalidate the old one"`
	}
	joinTokenBody struct {
		Role   string `json:"role" enum:"worker,manager"`
		Rotate bool   `json:"rotate,omitempty" doc:"generate a new token and invalidate the old one"`
	}
	backupBody struct {
		Key string `json:"key" minLength:"12" maxLength:"4096" doc:"encryption key; required to restore the backup"`
	}
	upgradeBody struct {
		Binary string   `json:"binary,omitempty" maxLength:"4096" pattern:"^/" doc:"path of the new binary on each node; defaults to the path the daemon was started from"`
		Digest string   `json:"digest,omitempty" pattern:"^sha256:[0-9a-f]{64}$" doc:"expected digest of the binary"`
		Nodes  []string `json:"nodes,omitempty" maxItems:"10000" doc:"defaults to all nodes"`
		Check  bool     `json:"check,omitempty" doc:"dry run: only report what would happen"`
	}
	rebalanceBody struct {
		Stack string `json:"stack,omitempty" maxLength:"255" doc:"defaults to all stacks"`
	}
)

func (s *Server) clusterRoutes(to router) {
	add(to, reading("get-cluster", "/v1/cluster", "Get the cluster settings"), s.getCluster)
	add(to, acting("configure", "/v1/cluster", "Update the cluster settings"), s.configure)
	add(to, acting("join-token", "/v1/cluster/join-token", "Get or rotate the join token for workers or managers"), s.joinToken)
	add(to, acting("unlock-key", "/v1/cluster/unlock-key", "Get or rotate the key that unlocks managers at startup"), s.unlockKey)
	add(to, acting("rotate-ca", "/v1/cluster/rotate-ca", "Rotate the cluster's certificate authority without downtime"), s.rotateCA)
	add(to, acting("rotate-keys", "/v1/cluster/rotate-keys", "Rotate the nodes' keys for encrypted networks without dropping traffic"), s.rotateKeys)
	add(to, acting("rebalance", "/v1/rebalance", "Move replicas to less loaded nodes, one at a time"), s.rebalance)
	s.backupRoute(to)
	s.clusterUpgradeRoute(to)
}

func (s *Server) getCluster(context.Context, *none) (*body[Cluster], error) {
	cluster := s.cluster()
	settings := cluster.Settings.Defaulted()
	view := Cluster{
		ID: cluster.ID, Epoch: string(cluster.Epoch), Autolock: cluster.UnlockKey != nil, CertExpiry: settings.CertExpiry.String(),
		TaskHistory: settings.TaskHistory, SnapshotInterval: settings.SnapshotInterval, Heartbeat: settings.Heartbeat.String(),
		AddressPool: settings.AddressPool, DataPort: settings.DataPort, WireGuardPort: settings.ConduitPort, Pins: Pins(cluster.Authority.Trust),
		RollbackOnErrors: settings.RollbackOnErrors, EncryptTraffic: !settings.Plaintext, AllowOutbound: settings.Outbound,
		HistoryRetention: cmp.Or(settings.HistoryRetention, changelog.DefaultRetention).String(),
		TraefikLabels:    settings.TraefikLabels, ACMEURL: settings.Certificates.Directory, ACMEEmail: settings.Certificates.Email,
		ACMEByDNS: settings.Certificates.DNS, LoadBalancers: settings.Balancers, HTTPNodes: settings.HTTPNodes, Policies: settings.Policies, ProviderSettings: login.Shown(settings.Login),
		ACMEEABKeyID: settings.Certificates.EABKeyID,
		FloatingIP:   settings.FloatingIP.Address, FloatingIPNodes: settings.FloatingIP.Nodes, FloatingIPQuorum: !settings.FloatingIP.NoQuorum,
	}
	view.BuildSettings = buildSettingsOf(settings.Builds)
	view.KVLimits = kvLimitsOf(settings.KV)
	if signers, _ := signature.Parse(settings.CommitSigners); signers != nil { // invalid lines are skipped
		view.CommitSigners = signers.Names()
	}
	nodes := s.View().Nodes()
	view.RemoteSettings = remoteSettingsOf(settings.API, nodes)
	view.Awaited = status.AwaitedOf(identity.Awaited(cluster.Authority, nodes))
	for _, node := range nodes {
		view.Nodes++
		if node.Role == swarm.RoleManager {
			view.Managers++
		}
	}
	return answer(view)
}

// Bounds of settings.
const (
	shortestExpiry    = identity.MinLife
	smallestPool      = 24 // bits: one subnet
	shortestHeartbeat = 100 * time.Millisecond
	longestHeartbeat  = time.Minute
)

// checkSettings adds the spans that a request writes as text.
func checkSettings(settings swarm.ClusterSettings, expiry, heartbeat string) (swarm.ClusterSettings, error) {
	var err error
	if settings.CertExpiry, err = span("certificate expiry", expiry, shortestExpiry, 10*365*24*time.Hour); err != nil {
		return settings, err
	}
	if settings.Heartbeat, err = span("heartbeat", heartbeat, shortestHeartbeat, longestHeartbeat); err != nil {
		return settings, err
	}
	for _, pool := range settings.AddressPool {
		if prefix, err := netip.ParsePrefix(pool); err != nil || !prefix.Addr().Is4() || prefix.Bits() > smallestPool {
			return settings, Invalid(fmt.Sprintf("invalid address pool %q: must be an IPv4 CIDR of /%d or larger", pool, smallestPool), "example: 10.128.0.0/9")
		}
	}
	return settings, nil
}

// span reads a duration within bounds; empty is zero.
func span(what, text string, least, most time.Duration) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < least || d > most {
		return 0, Invalid(fmt.Sprintf("invalid %s %q", what, text), fmt.Sprintf("must be a duration from %v to %v", least, most))
	}
	return d, nil
}

func (s *Server) configure(ctx context.Context, in *struct{ Body configureBody }) (*body[Configured], error) {
	r := in.Body
	settings, err := checkSettings(swarm.ClusterSettings{}, r.CertExpiry, r.Heartbeat)
	if err != nil {
		return nil, err
	}
	if text := r.CommitSigners; text != nil && *text != "" {
		if _, err := signature.Parse(*text); err != nil {
			return nil, Invalid("parse commit signers: "+err.Error(), "gitswarm cluster set --commit-signers FILE")
		}
	}
	change := Change{CommitSigners: r.CommitSigners, Policies: r.Policies, HTTPNodes: r.HTTPNodes, Autolock: r.Autolock, TaskHistory: r.TaskHistory, SnapshotInterval: r.SnapshotInterval, ConduitPort: r.WireGuardPort,
		RollbackOnErrors: r.RollbackOnErrors, EncryptTraffic: r.EncryptTraffic, AllowOutbound: r.AllowOutbound,
		TraefikLabels: r.TraefikLabels, Certificates: CertificateChange{Authority: r.ACMEURL, Email: r.ACMEEmail, Roots: r.ACMERoots, ByDNS: r.ACMEByDNS}}
	change.Certificates.EABKeyID, change.Certificates.EABHMACKey = r.ACMEEABKeyID, r.ACMEEABHMACKey
	change.FloatingIP, change.FloatingIPNodes, change.FloatingIPQuorum = r.FloatingIP, r.FloatingIPNodes, r.FloatingIPQuorum
	if change.Balancers, err = parseCIDRs("load balancer", r.LoadBalancers); err != nil {
		return nil, err
	}
	if change.Builds, err = r.BuildSettingsChange.parse(); err != nil {
		return nil, err
	}
	if change.KV, err = r.KVLimitsChange.parse(); err != nil {
		return nil, err
	}
	if change.API, err = r.RemoteSettingsChange.parse(); err != nil {
		return nil, err
	}
	if change.Login, err = s.logins.Changed(ctx, s.cluster().Settings.Login, r.ProviderChange); err != nil {
		return nil, Invalid(err.Error(), "")
	}
	if r.CertExpiry != "" {
		change.CertExpiry = &settings.CertExpiry
	}
	if r.Heartbeat != "" {
		change.Heartbeat = &settings.Heartbeat
	}
	if r.HistoryRetention != "" {
		retention, err := duration.Parse(r.HistoryRetention, 24*time.Hour)
		if err != nil {
			return nil, Invalid(fmt.Sprintf("invalid history retention %q: must be at least 1d", r.HistoryRetention),
				"gitswarm cluster set --history-retention 90d")
		}
		change.HistoryRetention = &retention
	}
	if change == (Change{}) {
		return nil, Invalid("no settings to change", "see GET /openapi.json for the accepted parameters")
	}
	if r.TraefikLabels != nil && *r.TraefikLabels && !r.Force {
		if err := s.checkTraefikMigration(ctx); err != nil {
			return nil, err
		}
	}
	key, err := s.Upkeep.Configure(ctx, change, access.By(ctx))
	if err != nil {
		return nil, err
	}
	cluster, err := s.getCluster(ctx, nil)
	if err != nil {
		return nil, err
	}
	return answer(Configured{Cluster: cluster.Body, UnlockKey: key})
}

func (s *Server) joinToken(ctx context.Context, in *struct{ Body joinTokenBody }) (*body[JoinToken], error) {
	token, err := s.Keys.JoinToken(ctx, in.Body.Role, in.Body.Rotate, access.By(ctx))
	if err != nil {
		return nil, err
	}
	command := fmt.Sprintf("gitswarm join --token %s %s", token, s.address())
	return answer(JoinToken{Role: in.Body.Role, Token: token, Command: command})
}

// address is where other machines reach this manager.
func (s *Server) address() string {
	if s.Managers != nil {
		if leader, ok := s.Managers.Leader(); ok && leader.Address != "" {
			return leader.Address
		}
	}
	for _, node := range s.View().Nodes() {
		if node.ID == s.Node && node.Description.Address != "" {
			return node.Description.Address
		}
	}
	return "MANAGER:2377"
}

func (s *Server) unlockKey(ctx context.Context, in *struct{ Body rotateBody }) (*body[UnlockKey], error) {
	key, err := s.Keys.UnlockKey(ctx, in.Body.Rotate, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(UnlockKey{Key: key})
}

func (s *Server) rotateCA(ctx context.Context, _ *none) (*body[Done], error) {
	if err := s.Keys.RotateCA(ctx, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: "created a new certificate authority; nodes renew their certificates within minutes, then the old CA is removed; run `gitswarm cluster inspect` to see progress"})
}

func (s *Server) rotateKeys(ctx context.Context, _ *none) (*body[Done], error) {
	if err := s.Keys.RotateKeys(ctx, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: "key rotation started; nodes switch to their new keys within minutes"})
}

func (s *Server) rebalance(ctx context.Context, in *struct{ Body rebalanceBody }) (*body[Done], error) {
	if in.Body.Stack != "" {
		if _, err := s.stack(ctx, in.Body.Stack); err != nil {
			return nil, err
		}
	}
	moves, err := s.Upkeep.Rebalance(ctx, swarm.StackName(in.Body.Stack), access.By(ctx))
	if err != nil {
		return nil, err
	}
	var services []string
	for _, service := range slices.Sorted(maps.Keys(moves)) {
		services = append(services, fmt.Sprintf("%d of %s", moves[service], service))
	}
	var lines []string
	if len(services) > 0 {
		lines = append(lines, "moving replicas one at a time: "+strings.Join(services, ", "))
	}
	if commands := s.snapshot(ctx).VolumeMoves(swarm.StackName(in.Body.Stack)); len(commands) > 0 {
		lines = append(lines, "replicas with volumes share a node or zone, and rebalance does not move data. To separate them, run one at a time:\n  "+
			strings.Join(commands, "\n  "))
	}
	return answer(Done{Text: cmp.Or(strings.Join(lines, "\n"), "nothing to rebalance: no replica fits on a better node")})
}

// backupRoute adds the one operation that answers with bytes.
func (s *Server) backupRoute(to router) {
	op := acting("backup", "/v1/cluster/backup", "Download an encrypted backup of the cluster's state and blobs")
	op.Responses = map[string]*huma.Response{"200": {
		Description: "the backup",
		Content: map[string]*huma.MediaType{"application/octet-stream": {
			Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"},
		}},
	}}
	add(to, op, s.backup)
}

// backup is written to a file first, so that one that fails is an error and
// never a short answer.
func (s *Server) backup(ctx context.Context, in *struct{ Body backupBody }) (*huma.StreamResponse, error) {
	file, err := os.CreateTemp(s.Spool, "gitswarm-backup-")
	if err != nil {
		return nil, fmt.Errorf("create backup file: %w", err)
	}
	os.Remove(file.Name()) // it lives until it is closed
	missing, err := s.Upkeep.Backup(ctx, file, in.Body.Key)
	if err != nil {
		file.Close()
		return nil, err
	}
	size, err := file.Seek(0, io.SeekCurrent)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("read backup: %w", err)
	}
	return &huma.StreamResponse{Body: func(stream huma.Context) {
		defer file.Close()
		stream.SetHeader("Content-Type", "application/octet-stream")
		stream.SetHeader("Content-Length", fmt.Sprint(size))
		if missing > 0 {
			stream.SetHeader(MissingHeader, fmt.Sprint(missing))
		}
		_, _ = io.Copy(stream.BodyWriter(), file) // a client that is gone needs no answer; a short one is seen by its length
	}}, nil
}

// clusterUpgradeRoute adds a stream that acts.
func (s *Server) clusterUpgradeRoute(to router) {
	op := acting("upgrade", "/v1/cluster/upgrade", "Upgrade the daemons one node at a time, streaming one JSON line per step")
	schema := huma.SchemaFromType(to.OpenAPI().Components.Schemas, typeOf(UpgradeLine{}))
	op.Responses = map[string]*huma.Response{"200": {
		Description: "newline-delimited JSON",
		Content:     map[string]*huma.MediaType{"application/x-ndjson": {Schema: schema}},
	}}
	add(to, op, s.upgrade)
}

func (s *Server) upgrade(ctx context.Context, in *struct{ Body upgradeBody }) (*huma.StreamResponse, error) {
	request := Upgrading{Binary: in.Body.Binary, Digest: in.Body.Digest, Check: in.Body.Check}
	for _, name := range in.Body.Nodes {
		node, err := s.node(name)
		if err != nil {
			return nil, err
		}
		request.Nodes = append(request.Nodes, node.ID)
	}
	who := access.By(ctx)
	return &huma.StreamResponse{Body: func(stream huma.Context) {
		stream.SetHeader("Content-Type", "application/x-ndjson")
		emit := lines(stream)
		err := s.Upkeep.Upgrade(stream.Context(), request, who, func(line string) error { return emit(UpgradeLine{Text: line}) })
		switch { // the client is gone if what it is told here fails
		case err == nil:
			_ = emit(UpgradeLine{Done: true})
		case !errors.Is(err, ErrGoOn) && stream.Context().Err() == nil:
			_ = emit(Broken{Error: failure.Of(s.Explain(err), http.StatusConflict)})
		}
	}}, nil
}
