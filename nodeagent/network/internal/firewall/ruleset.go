// Package firewall reads the packet filters that other programs have installed on a host, predicts
// what they do to a packet, and lets container traffic through their forward chains. All functions
// work in the calling thread's network namespace.
//
// It opens no port, and its predictions decide about no packet: the kernel runs the real rules.
package firewall

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	ownTables   = "gitswarm"  // begins the names of gitswarm's tables
	ownComments = "gitswarm_" // with the interface prefix, the comment of gitswarm's rules in other tables
)

// Hook is the place in a packet's path where a chain runs.
type Hook uint32

// The hooks at which firewalls filter.
const (
	Input   Hook = unix.NF_INET_LOCAL_IN
	Forward Hook = unix.NF_INET_FORWARD
	Output  Hook = unix.NF_INET_LOCAL_OUT
)

func (h Hook) String() string {
	return map[Hook]string{Input: "input", Forward: "forward", Output: "output"}[h]
}

// Ruleset is a snapshot of other programs' filter chains. A packet must pass every chain of a hook,
// because an accept verdict in one does not overrule a drop in another.
type Ruleset []Chain

// Chain is a base chain of nftables, or a built-in chain of iptables-legacy.
type Chain struct {
	*Table
	Name       string
	Hook       Hook
	policyDrop bool
}

// Table holds the rules of a Chain and of the chains that it jumps to.
type Table struct {
	nftables.Table
	Legacy bool

	rules map[string][]*nftables.Rule      // by chain
	sets  map[string][]nftables.SetElement // without named sets of addresses, which can be huge
}

// Read returns the current Ruleset. After an error, it lacks the tables that could not be read.
func Read() (Ruleset, error) {
	current, err := readNftables()
	legacy, legacyErr := ReadLegacy()
	return append(current, legacy...), errors.Join(err, legacyErr)
}

func readNftables() (all Ruleset, failed error) {
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, fmt.Errorf("list chains: %w", err)
	}
	defer func() { _ = conn.CloseLasting() }()
	chains, err := conn.ListChains()
	if err != nil {
		return nil, fmt.Errorf("list chains: %w", err)
	}
	tables := map[nftables.Table]*Table{}
	for _, c := range chains {
		if c.Hooknum == nil || c.Type != nftables.ChainTypeFilter || Hook(*c.Hooknum).String() == "" ||
			familyNames[c.Table.Family] == "" || strings.HasPrefix(c.Table.Name, ownTables) {
			continue
		}
		t, seen := tables[*c.Table]
		if !seen {
			t, err = readTable(conn, *c.Table, chains)
			tables[*c.Table], failed = t, errors.Join(failed, err)
		}
		if t != nil {
			all = append(all, Chain{t, c.Name, Hook(*c.Hooknum), c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop})
		}
	}
	return all, failed
}

func readTable(conn *nftables.Conn, table nftables.Table, chains []*nftables.Chain) (*Table, error) {
	t := &Table{Table: table, rules: map[string][]*nftables.Rule{}, sets: map[string][]nftables.SetElement{}}
	for _, c := range chains {
		if *c.Table != table {
			continue
		}
		rules, err := conn.GetRules(c.Table, c)
		for _, r := range rules {
			err = errors.Join(err, t.readSets(conn, r))
		}
		if err != nil {
			return nil, fmt.Errorf("read chain %s of table %s: %w", c.Name, table.Name, err)
		}
		t.rules[c.Name] = rules
	}
	return t, nil
}

func (t *Table) readSets(conn *nftables.Conn, r *nftables.Rule) (err error) {
	addresses := false
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Payload:
			addresses = e.Base == expr.PayloadBaseNetworkHeader && e.Len >= 4
		case *expr.Lookup:
			if _, have := t.sets[e.SetName]; have || addresses && !strings.HasPrefix(e.SetName, "__") {
				continue
			}
			if t.sets[e.SetName], err = conn.GetSetElements(&nftables.Set{Table: &t.Table, Name: e.SetName}); err != nil {
				return err
			}
		}
	}
	return nil
}

var familyNames = map[nftables.TableFamily]string{
	nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyINet: "inet",
}

// String returns the chain as nft(8) names it, such as "ip filter INPUT".
func (c Chain) String() string {
	if c.Legacy {
		return "of " + c.Iptables()
	}
	return strings.Join([]string{familyNames[c.Family], c.Table.Name, c.Name}, " ")
}

// Iptables returns the program that edits the chain, or "" if it is not a chain of iptables.
func (c Chain) Iptables() string {
	if c.Table.Name != "filter" || c.Family == nftables.TableFamilyINet || c.Name != strings.ToUpper(c.Hook.String()) {
		return ""
	}
	if c.Legacy {
		return familyNames[c.Family] + "tables-legacy"
	}
	return familyNames[c.Family] + "tables-nft"
}

// Ufw reports whether ufw manages the table.
func (t *Table) Ufw() bool { return t.has("ufw-user-input") || t.has("ufw6-user-input") }

// Firewalld reports whether the table belongs to firewalld.
func (t *Table) Firewalld() bool { return t.Name == "firewalld" }

// Reloading reports whether firewalld drops all new connections, as it does until a reload has finished.
func (s Ruleset) Reloading() bool {
	return slices.ContainsFunc(s, func(c Chain) bool { return c.Table.Name == "firewalld_policy_drop" && c.Hook == Forward })
}

func (t *Table) has(chain string) bool {
	_, found := t.rules[chain]
	return found
}

// At returns the chains that packets of one address family traverse at a hook.
func (s Ruleset) At(hook Hook, ipv6 bool) Ruleset {
	return slices.DeleteFunc(slices.Clone(s), func(c Chain) bool {
		return c.Hook != hook || c.Family != nftables.TableFamilyINet && ipv6 != (c.Family == nftables.TableFamilyIPv6)
	})
}
