package floatingip

import (
	"fmt"
	"reflect"
	"time"

	"github.com/google/nftables"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
)

const (
	// renewInterval limits nftables transactions. Each one makes concurrent nft commands start over.
	renewInterval = 500 * time.Millisecond
	// maxCommitTime is how long a transaction may take before its relative timeout counts as too long.
	maxCommitTime = 100 * time.Millisecond
)

// kernel configures the address and its rules. The zero value assumes nothing about their state.
type kernel struct {
	conn    *nftables.Conn // kept open, because closing it waits for an RCU grace period
	applied ruleset
	renewed election.Time
	clean   bool // neither address nor rules exist
}

// serve configures the address, and lets the node answer ARP or NDP for it until lease.
func (k *kernel) serve(rules ruleset, lease election.Time, clock func() election.Time) error {
	changed := !reflect.DeepEqual(rules, k.applied)
	if !changed && clock()-k.renewed < renewInterval {
		return nil
	}
	if changed && (rules.link.misordered || k.applied.ip.IsValid() && rules.link.index != k.applied.link.index) {
		if err := removeAddresses(); err != nil {
			return err
		}
	}
	k.clean, k.applied, k.renewed = false, ruleset{}, clock()
	err := k.commit(func(c *nftables.Conn) error {
		if changed {
			if err := rules.queueRules(c); err != nil {
				return err
			}
		}
		return rules.queueLease(c, lease-clock())
	})
	switch {
	case err != nil && !changed: // a firewall reload has probably removed the tables
		return k.serve(rules, lease, clock)
	case err != nil:
		return err
	case clock()-k.renewed > maxCommitTime:
		k.renewed = 0
	}
	k.applied = rules
	if !rules.draining && clock() >= lease {
		return k.clear()
	}
	return rules.link.renewAddress(rules.ip)
}

// clear removes the address, and then the rules that fence it.
func (k *kernel) clear() error {
	if k.clean {
		return nil
	}
	k.applied = ruleset{}
	if err := removeAddresses(); err != nil {
		return err
	}
	err := k.commit(func(c *nftables.Conn) error { queueRemoval(c); return nil })
	k.clean = err == nil
	return err
}

func (k *kernel) commit(queue func(*nftables.Conn) error) (err error) {
	if k.conn == nil {
		if k.conn, err = nftables.New(nftables.AsLasting()); err != nil {
			return fmt.Errorf("open nftables: %w", err)
		}
	}
	if err = queue(k.conn); err == nil {
		err = k.conn.Flush()
	}
	if err != nil {
		k.close() // it may have unread replies
		return fmt.Errorf("update nftables table %s: %w", tableName, err)
	}
	return nil
}

func (k *kernel) close() {
	if k.conn != nil {
		_ = k.conn.CloseLasting()
		k.conn = nil
	}
}
