package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// reissue gives this machine's manager a certificate if its own is not valid now:
// it has expired, or is of a time when the clock was ahead. There may be no other
// manager to ask: all of them were off for longer than certificates live, and need valid
// ones to agree on anything. Each has the authority in its own log, whatever of that is
// agreed. One that was removed meanwhile gains nothing: the others turn it away by its
// name.
func (d *daemon) reissue(now membership) error {
	was := now.self.Peer()
	if now.self.Valid(time.Now()) {
		return nil
	}
	cluster, known, err := store.ClusterIn(store.Config{Dir: d.config.raftDir(), Node: now.node(), Keyring: now.keyring})
	if errors.Is(err, fs.ErrNotExist) || err == nil && !known {
		return nil // it has joined, and never heard of the log: the others know its key
	}
	if err != nil {
		return fmt.Errorf("renew an expired or not yet valid certificate: %w", err)
	}
	key, csr, err := identity.NewRequest()
	if err != nil {
		return err
	}
	peer := identity.Peer{Node: was.Node, Role: swarm.RoleManager, Cluster: was.Cluster, Renewals: was.Renewals + 1}
	chain, err := identity.Issue(cluster.Authority, csr, peer, cluster.Settings.CertExpiry, time.Now())
	if err != nil {
		return err
	}
	d.config.Log.Warn("this manager's certificate was invalid according to the system clock; issued a new one locally", "expires", now.self.Expires())
	return now.self.Replace(was, key, chain, cluster.Authority.Trust)
}

// lookAtExpiry is how often the date is compared with the certificate's: clocks are
// set and machines sleep.
const lookAtExpiry = time.Minute

// awaitExpiry returns once this machine's certificate is valid no longer, or ctx ends.
// One that is not valid at first is waited for: whoever knows its key may renew it.
func awaitExpiry(ctx context.Context, self *identity.Node) {
	for valid := false; ; {
		was := valid
		if valid = self.Valid(time.Now()); was && !valid {
			return
		}
		wait := lookAtExpiry
		if valid {
			wait = min(time.Until(self.Expires()), lookAtExpiry)
		}
		if sleep.For(ctx, wait) != nil {
			return
		}
	}
}
