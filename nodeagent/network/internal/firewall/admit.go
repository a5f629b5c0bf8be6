package firewall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
)

// commandTimeout allows for firewall-cmd, which takes seconds to start on a small machine.
const commandTimeout = 2 * time.Minute

const tailscaleInput = "ts-input"

// exception is a rule that accepts traffic on gitswarm's interfaces in a chain of iptables.
type exception struct {
	link      string // a name, or a prefix and "+"
	out       bool   // matches the output interface instead of the input interface
	confirmed bool   // matches only connections whose first packet has passed
}

// Managed reports whether Admit can change the chain. Hand-written nftables rules are left to their
// author.
func (c Chain) Managed() bool {
	return c.Iptables() != "" || c.Hook == Forward && c.Firewalld()
}

// Closed reports whether the chain drops what its rules do not name.
func (c Chain) Closed() bool {
	return c.policyDrop || slices.ContainsFunc(c.rules[c.Name], c.deniesAll)
}

// DockerPolicy reports whether the chain is closed only by its policy, on a host where Docker runs.
// Docker sets that policy at startup.
func (c Chain) DockerPolicy() bool {
	return c.Hook == Forward && c.policyDrop && c.has("DOCKER-USER") && !slices.ContainsFunc(c.rules[c.Name], c.deniesAll)
}

// deniesAll reports whether a rule drops or rejects unconditionally, itself or in another chain.
func (t *Table) deniesAll(r *nftables.Rule) bool {
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Counter, *expr.Log:
		case *expr.Match:
			if e.Name != "comment" {
				return false
			}
		case *expr.Reject:
			return true
		case *expr.Target:
			return e.Name == "REJECT"
		case *expr.Verdict:
			// The target chain may log first, but must not be able to accept.
			return e.Kind == expr.VerdictDrop || slices.ContainsFunc(t.rules[e.Chain], t.deniesAll) && !slices.ContainsFunc(t.rules[e.Chain], mayPass)
		default:
			return false
		}
	}
	return false
}

// mayPass reports whether a rule accepts, returns or leads to another chain.
func mayPass(r *nftables.Rule) bool {
	kind := verdictOf(r).Kind
	return kind != expr.VerdictContinue && kind != expr.VerdictDrop
}

func verdictOf(r *nftables.Rule) expr.Verdict {
	if len(r.Exprs) > 0 {
		if v, is := r.Exprs[len(r.Exprs)-1].(*expr.Verdict); is {
			return *v
		}
	}
	return expr.Verdict{Kind: expr.VerdictContinue}
}

// end returns the index at which the chain's default begins: the final reject, or the rule by which
// ufw logs what its policy is about to drop. Exceptions belong just before it, so that they override
// only the default and none of the administrator's rules. They also precede Tailscale's input chain,
// which drops tailnet addresses on other interfaces, including those inside gitswarm's tunnels.
func (c Chain) end() int {
	for i, r := range c.rules[c.Name] {
		if to := verdictOf(r).Chain; c.deniesAll(r) || strings.Contains(to, "-after-logging-") || to == tailscaleInput {
			return i
		}
	}
	return len(c.rules[c.Name])
}

// needsExceptions reports whether the chain drops gitswarm's traffic by default, or in Tailscale's input chain.
func (c Chain) needsExceptions() bool {
	return c.Closed() || c.Hook == Input && c.has(tailscaleInput)
}

// wanted returns the exceptions that a closed chain needs.
func (c Chain) wanted(prefix string) []exception {
	all := prefix + "+"
	switch c.Hook {
	case Input:
		// The firewall has accepted these packets in their encrypted form, and gitswarm's own table
		// takes only VXLAN from its WireGuard links.
		return []exception{{link: prefix + "w0"}, {link: prefix + "w1"}}
	case Output:
		return []exception{{link: all, out: true}}
	}
	// A new connection to a published port matches the first rule, because it arrives on a gitswarm
	// interface once the input chains have accepted it. Under Docker's policy it may arrive directly,
	// as it does on a host without a firewall.
	return []exception{{link: all}, {link: all, out: true, confirmed: !c.DockerPolicy()}}
}

// comment returns the comment of a rule, in either of the forms that iptables stores.
func comment(r *nftables.Rule) string {
	for _, e := range r.Exprs {
		if m, is := e.(*expr.Match); is {
			if text, is := m.Info.(*xt.Comment); is {
				return string(*text)
			}
		}
	}
	text, _ := userdata.GetString(r.UserData, userdata.TypeComment)
	return text
}

// HasComment reports whether a rule of the chain has the comment.
func (c Chain) HasComment(text string) bool {
	return slices.ContainsFunc(c.rules[c.Name], func(r *nftables.Rule) bool { return comment(r) == text })
}

func exceptionOf(r *nftables.Rule) (x exception) {
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Meta:
			x.out = e.Key == expr.MetaKeyOIFNAME
		case *expr.Cmp:
			x.link = strings.TrimSuffix(string(e.Data)+"+", "\x00+")
		case *expr.Match:
			x.confirmed = x.confirmed || e.Name == "conntrack"
		}
	}
	return x
}

// Admits reports whether a Managed chain has what Admit adds.
func (c Chain) Admits(prefix string) bool {
	if c.Firewalld() {
		return c.inZone(prefix)
	}
	var have []exception
	end := c.end()
	for i, r := range c.rules[c.Name] {
		text := comment(r)
		own, foreign := text == ownComments+prefix, !strings.HasPrefix(text, ownComments)
		afterExceptions := len(have) > 0 && i < end
		switch {
		case own && i < end:
			have = append(have, exceptionOf(r))
		case own, foreign && afterExceptions:
			return false
		}
	}
	return slices.Equal(have, c.wanted(prefix))
}

// inZone reports whether firewalld has assigned gitswarm's interfaces to a zone.
func (t *Table) inZone(prefix string) bool {
	for _, rules := range t.rules {
		for _, r := range rules {
			if slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
				name, is := e.(*expr.Cmp)
				return is && string(name.Data) == prefix
			}) {
				return true
			}
		}
	}
	return false
}

// Admit lets the traffic of the interfaces with the prefix through all closed chains that are
// Managed. It changes only the running configuration.
func (s Ruleset) Admit(ctx context.Context, prefix string) (failed error) {
	for _, c := range s {
		switch {
		case !c.Managed() || !c.needsExceptions() || c.Admits(prefix):
		case c.Firewalld(): // which may own its table, so that no other process can change it
			failed = errors.Join(failed, run(ctx, "", "firewall-cmd", "--zone=trusted", "--add-interface="+prefix+"+"))
		default:
			failed = errors.Join(failed, c.setExceptions(ctx, prefix, c.wanted(prefix)))
		}
	}
	return failed
}

// Revoke undoes Admit.
func (s Ruleset) Revoke(ctx context.Context, prefix string) (failed error) {
	for _, c := range s {
		switch {
		case !c.Managed():
		case c.Firewalld() && c.inZone(prefix):
			// An assignment that is permanent, or to another zone, is the administrator's.
			if run(ctx, "", "firewall-cmd", "--zone=trusted", "--query-interface="+prefix+"+") == nil &&
				run(ctx, "", "firewall-cmd", "--permanent", "--zone=trusted", "--query-interface="+prefix+"+") != nil {
				failed = errors.Join(failed, run(ctx, "", "firewall-cmd", "--zone=trusted", "--remove-interface="+prefix+"+"))
			}
		case c.HasComment(ownComments + prefix):
			failed = errors.Join(failed, c.setExceptions(ctx, prefix, nil))
		}
	}
	return failed
}

// setExceptions replaces the chain's exceptions in one transaction.
func (c Chain) setExceptions(ctx context.Context, prefix string, want []exception) error {
	if c.Legacy {
		return c.setLegacyExceptions(ctx, prefix, want)
	}
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table, rules := &c.Table.Table, c.rules[c.Name]
	chain := &nftables.Chain{Table: table, Name: c.Name}
	for _, x := range want {
		r := &nftables.Rule{Table: table, Chain: chain, Exprs: x.expressions(), UserData: userdata.AppendString(nil, userdata.TypeComment, ownComments+prefix)}
		if end := c.end(); end < len(rules) {
			r.Position = rules[end].Handle
			conn.InsertRule(r)
		} else {
			conn.AddRule(r)
		}
	}
	for _, r := range rules {
		if comment(r) == ownComments+prefix {
			err = errors.Join(err, conn.DelRule(&nftables.Rule{Table: table, Chain: chain, Handle: r.Handle}))
		}
	}
	if err = errors.Join(err, conn.Flush()); err != nil {
		return fmt.Errorf("change chain %s: %w", c, err)
	}
	return nil
}

// expressions encodes the rule as iptables-nft does, which refuses a table with rules that it cannot parse.
func (x exception) expressions() []expr.Any {
	key := expr.MetaKeyIIFNAME
	if x.out {
		key = expr.MetaKeyOIFNAME
	}
	name := strings.TrimSuffix(x.link+"\x00", "+\x00")
	all := []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(name)}}
	if x.confirmed {
		info := &xt.ConntrackMtinfo3{}
		info.MatchFlags, info.StatusMask = uint16(xt.ConntrackStatus), statusConfirmed
		all = append(all, &expr.Match{Name: "conntrack", Rev: 3, Info: info})
	}
	return append(all, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept})
}

func (x exception) arguments(prefix string) string {
	match := "-i " + x.link
	if x.out {
		match = "-o " + x.link
	}
	if x.confirmed {
		match += " -m conntrack --ctstatus CONFIRMED"
	}
	return match + " -m comment --comment " + ownComments + prefix + " -j ACCEPT"
}

func (c Chain) setLegacyExceptions(ctx context.Context, prefix string, want []exception) error {
	script, end := "*filter\n", c.end()
	position := end + 1
	for i, r := range c.rules[c.Name] {
		if comment(r) == ownComments+prefix {
			script += fmt.Sprintf("-D %s %s\n", c.Name, exceptionOf(r).arguments(prefix))
			if i < end {
				position--
			}
		}
	}
	for i, x := range want {
		script += fmt.Sprintf("-I %s %d %s\n", c.Name, position+i, x.arguments(prefix))
	}
	program := c.Iptables() + "-restore"
	if _, err := exec.LookPath(program); err != nil {
		program = strings.Replace(program, "-legacy", "", 1) // systems without iptables-nft use the plain name
	}
	return run(ctx, script+"COMMIT\n", program, "--wait", "5", "--noflush")
}

func run(ctx context.Context, stdin, program string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, program, args...)
	command.Stdin = strings.NewReader(stdin)
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, bytes.TrimSpace(out))
	}
	return nil
}
