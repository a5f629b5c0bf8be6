package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// Limits on settings, outside which a cluster would not work reliably.
const (
	minHeartbeat, maxHeartbeat = 100 * time.Millisecond, 10 * time.Second
	maxTaskHistory             = 100
	minSnapshotInterval        = 64
)

// Configure changes the cluster's settings. If the change enables autolock, it returns the new
// unlock key.
func (s *Controller) Configure(ctx context.Context, change control.Change, by string) (unlockKey string, err error) {
	if change.KV != (control.KVChange{}) && !s.store.Speaks(swarm.KVLevel) {
		return "", failure.Conflict("cannot set the limits of the key-value store: a manager runs an older version", "run `gitswarm cluster upgrade` first")
	}
	err = s.update(ctx, by, func(c *swarm.Cluster) error {
		settings, err := applyChange(c.Settings, change)
		if err == nil {
			err = changeFloatingIP(&settings.FloatingIP, change, s.store.View())
		}
		err = cmp.Or(err, changeGrants(&settings, change, s.store.View(), by), changeAPI(&settings.API, change.API, s.store.View()))
		if switchesCA(c.Settings.Certificates, settings.Certificates, change) && s.store.Speaks(swarm.ConditionsLevel) {
			settings.Certificates.Switched = time.Now().UTC()
		}
		c.Settings = settings
		switch {
		case change.Autolock == nil:
		case !*change.Autolock:
			c.UnlockKey = nil
		case c.UnlockKey == nil:
			c.UnlockKey = seal.NewUnlockKey()
			unlockKey = seal.FormatUnlockKey(c.UnlockKey)
		}
		return err
	})
	if err != nil {
		return "", fmt.Errorf("update cluster settings: %w", err)
	}
	return unlockKey, nil
}

// switchesCA reports whether a change selects another ACME CA. Naming the current one counts if an older
// version selected it, because the certificates of its predecessor are then still in use.
func switchesCA(old, next swarm.CertificateSettings, change control.Change) bool {
	return !certificates.SameAuthority(old, next) || change.Certificates.Authority != nil && old.Switched.IsZero()
}

func applyChange(s swarm.ClusterSettings, change control.Change) (swarm.ClusterSettings, error) {
	if v := change.CertExpiry; v != nil {
		s.CertExpiry = *v
	}
	if v := change.TaskHistory; v != nil {
		s.TaskHistory = *v
	}
	if v := change.HistoryRetention; v != nil {
		s.HistoryRetention = *v
	}
	if v := change.SnapshotInterval; v != nil {
		s.SnapshotInterval = *v
	}
	if v := change.Heartbeat; v != nil {
		s.Heartbeat = *v
	}
	if v := change.ConduitPort; v != nil {
		if old := s.Defaulted().ConduitPort; *v == old+1 || *v+1 == old {
			return s, fmt.Errorf("encrypted networks currently use UDP ports %d and %d, and the new pair must not overlap them: choose another port", old, old+1)
		}
		s.ConduitPort = *v
	}
	if v := change.RollbackOnErrors; v != nil {
		s.RollbackOnErrors = *v
	}
	if v := change.AllowOutbound; v != nil {
		s.Outbound = *v
	}
	if v := change.TraefikLabels; v != nil {
		s.TraefikLabels = *v
	}
	if v := change.Balancers; v != nil {
		s.Balancers = *v
	}
	if v := change.CommitSigners; v != nil {
		s.CommitSigners = *v
	}
	if v := change.Policies; v != nil {
		if _, err := Rules(*v); err != nil {
			return s, err
		}
		s.Policies = *v
	}
	if v := change.HTTPNodes; v != nil {
		s.HTTPNodes = *v
	}
	s.Builds = change.Builds.Apply(s.Builds)
	s.KV = change.KV.Apply(s.KV)
	if v := change.Login; v != nil {
		s.Login = *v
	}
	if v := change.Certificates; v != (control.CertificateChange{}) {
		s.Certificates = certificates.Change(s.Certificates, v.Authority, v.Email, v.Roots, v.ByDNS)
		var err error
		if s.Certificates, err = certificates.ChangeBinding(s.Certificates, v.EABKeyID, v.EABHMACKey); err != nil {
			return s, err
		}
		if err := certificates.CheckSettings(s.Certificates); err != nil {
			return s, err
		}
	}
	return s, CheckSettings(s)
}

// Rules parses the cluster's custom policy rules.
func Rules(text string) (*rulefile.Set, error) {
	set, findings := rulefile.Read([]rulefile.File{{Name: "the cluster's own rules", Data: []byte(text)}})
	if len(findings) > 0 {
		return nil, fmt.Errorf("invalid policy rules: line %d: %s", findings[0].Line, findings[0].Text)
	}
	return set, nil
}

// minCertHeartbeats is the minimum certificate lifetime, in heartbeats. A node renews its
// certificate in the second half of the lifetime, and only after its session has lasted ten
// heartbeats.
const minCertHeartbeats = 30

// CheckSettings validates cluster settings. A zero value selects the default.
func CheckSettings(s swarm.ClusterSettings) error {
	switch {
	case s.CertExpiry != 0 && s.CertExpiry < identity.MinLife:
		return fmt.Errorf("invalid certificate expiry %s: must be at least %s", s.CertExpiry, identity.MinLife)
	case s.CertExpiry != 0 && s.CertExpiry < minCertHeartbeats*s.Defaulted().Heartbeat:
		return fmt.Errorf("invalid certificate expiry %s for a heartbeat of %s: nodes need several heartbeats to renew a certificate; must be at least %s",
			s.CertExpiry, s.Defaulted().Heartbeat, minCertHeartbeats*s.Defaulted().Heartbeat)
	case s.TaskHistory < 0 || s.TaskHistory > maxTaskHistory:
		return fmt.Errorf("invalid task history %d: must be between 0 and %d", s.TaskHistory, maxTaskHistory)
	case s.SnapshotInterval != 0 && s.SnapshotInterval < minSnapshotInterval:
		return fmt.Errorf("invalid snapshot interval %d: must be at least %d entries", s.SnapshotInterval, minSnapshotInterval)
	case s.Heartbeat != 0 && (s.Heartbeat < minHeartbeat || s.Heartbeat > maxHeartbeat):
		return fmt.Errorf("invalid heartbeat %s: must be between %s and %s", s.Heartbeat, minHeartbeat, maxHeartbeat)
	}
	if set := s.Defaulted(); set.ConduitPort == 65535 || set.DataPort == set.ConduitPort || set.DataPort == set.ConduitPort+1 {
		return fmt.Errorf("the data port and the two ports of encrypted networks must differ: %d, %d, %d", set.DataPort, set.ConduitPort, set.ConduitPort+1)
	}
	return nil
}
