package network

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/network/doctor"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// Docker sets the policy of the FORWARD chain to DROP, and an accept verdict in another table
// cannot override that. The gitswarm daemon therefore appends two rules to the chain, which accept
// traffic on gitswarm's links. Because these rules come last, they override only the policy. An
// administrator's rules, including those in DOCKER-USER, still take precedence.

// dockerCheckInterval is how often the FORWARD policy is polled. iptables-legacy sends no change
// notifications.
const dockerCheckInterval = 5 * time.Second

// watchDocker adds the FORWARD rules whenever they are needed, until ctx is canceled. It keeps
// checking because Docker may start at any time.
func (n *Network) watchDocker(ctx context.Context) {
	for lastErr := ""; ; {
		if err := n.ensureDockerRules(ctx); err == nil {
			lastErr = ""
		} else if err.Error() != lastErr && ctx.Err() == nil {
			lastErr = err.Error()
			n.log.Warn("failed to add FORWARD rules; Docker's policy may drop container traffic", "err", err)
		}
		if sleep.For(ctx, dockerCheckInterval) != nil {
			return
		}
	}
}

func (n *Network) ensureDockerRules(ctx context.Context) error {
	return namespace.Enter(n.kernel.path(""), func() error {
		conn, err := nftables.New(nftables.AsLasting())
		if err != nil {
			return err
		}
		defer func() { _ = conn.CloseLasting() }()
		chains, err := doctor.DockerDrops(conn, n.names.prefix)
		if err != nil {
			return err
		}
		for _, c := range chains {
			for _, key := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
				conn.AddRule(&nftables.Rule{Table: c.Table, Chain: c, UserData: n.dockerComment(), Exprs: []expr.Any{ // same encoding as iptables-nft uses for -i PREFIX+
					&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(n.names.prefix)},
					&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept},
				}})
			}
		}
		if err := conn.Flush(); err != nil {
			return fmt.Errorf("append rules to chain FORWARD: %w", err)
		}
		if drops, err := doctor.DockerDropsLegacy(n.names.prefix); err != nil || !drops {
			return err
		}
		return n.legacyForward(ctx, "-A")
	})
}

func (n *Network) dockerComment() []byte {
	return userdata.AppendString(nil, userdata.TypeComment, n.names.table().name)
}

// legacyForward appends (-A) or deletes (-D) the rules in iptables-legacy, in the calling thread's namespace.
func (n *Network) legacyForward(ctx context.Context, action string) error {
	program, err := exec.LookPath("iptables-legacy")
	if err != nil {
		program = "iptables" // systems without iptables-nft use the plain name
	}
	for _, direction := range []string{"-i", "-o"} {
		command := exec.CommandContext(ctx, program, "-w", "5", action, "FORWARD", direction, n.names.prefix+"+", "-m", "comment", "--comment", n.names.table().name, "-j", "ACCEPT")
		if out, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, bytes.TrimSpace(out))
		}
	}
	return nil
}

// removeDockerRules deletes the rules added by ensureDockerRules.
func (n *Network) removeDockerRules(ctx context.Context) error {
	if !namespace.Is(n.kernel.path("")) {
		return nil
	}
	return namespace.Enter(n.kernel.path(""), func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6} {
			table := &nftables.Table{Name: "filter", Family: family}
			rules, _ := conn.GetRules(table, &nftables.Chain{Name: "FORWARD", Table: table}) // most hosts have no such chain
			for _, r := range rules {
				if bytes.Equal(r.UserData, n.dockerComment()) {
					err = errors.Join(err, conn.DelRule(r))
				}
			}
		}
		if doctor.HasLegacyComment(n.names.table().name) {
			err = errors.Join(err, n.legacyForward(ctx, "-D"))
		}
		return errors.Join(err, conn.Flush())
	})
}
