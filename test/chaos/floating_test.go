package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// Unlike the scenario, this test sets no limit on the outage, so that it passes on a slow machine.
func TestFloatingIPHasOneHolderThroughItsLifecycle(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about a minute")
	}
	privileges.Require(t, privileges.Containers)
	o, err := parseOptions(strings.Fields("-v -scenario floating-ip -nodes 3 -recovery 3m"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	o.floatingScript = func(ctx context.Context, r *floatingRun) error {
		play := func(address string, steps ...func(context.Context) error) error {
			return r.withAddress(ctx, address, func() error {
				for _, step := range steps {
					if err := step(ctx); err != nil {
						return err
					}
				}
				return nil
			})
		}
		if err := play(floatingIPv6, r.drainHolder, r.pauseRenewer); err != nil {
			return err
		}
		return play(floatingIPv4, r.drainHolder, r.upgradeWithoutQuorum, r.pauseRenewer, r.failCommand, r.unset)
	}
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := runSeeds(interrupted, o, t.Output()); err != nil {
		t.Fatal(err)
	}
}

// renewer returns the PID of the node's floating IP process, or 0.
func renewer(n *node) int {
	pids, _ := n.Running(func(executable, _ string) bool { return executable != "" })
	for _, pid := range pids {
		if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.HasSuffix(string(args), "\x00floating-ip\x00") {
			return pid
		}
	}
	return 0
}

// pauseRenewer leaves it to the kernel to end the lease. No daemon runs during the failover.
func (r *floatingRun) pauseRenewer(ctx context.Context) error {
	_, err := r.failOver(ctx, holderFault{"pause", func(ctx context.Context, n *node) (func() error, error) {
		pid := renewer(n)
		if pid == 0 {
			return nil, errors.New("the holder has no floating IP process")
		}
		r.killDaemons()
		return func() error {
			err := lab.Poll(ctx, r.recovery, "the address expires", func() bool { return !strings.Contains(r.traces(ctx, n), r.prober.ip.String()+"/") })
			return errors.Join(err, syscall.Kill(pid, syscall.SIGCONT), r.startDaemons(ctx))
		}, syscall.Kill(pid, syscall.SIGSTOP)
	}})
	return err
}

func (r *floatingRun) traces(ctx context.Context, n *node) string {
	text, _ := n.Exec(ctx, "sh", "-c", "ip addr; nft list tables")
	return text
}

func (r *floatingRun) killDaemons() {
	for _, n := range r.nodes {
		n.Kill()
	}
}

// startDaemons configures a provider's command that logs its calls, and fails while a file exists.
func (r *floatingRun) startDaemons(ctx context.Context) (err error) {
	for _, n := range r.nodes {
		command := fmt.Sprintf(`sh -c 'cd %s; echo $0 >>calls; [ ! -e refuse ] || { echo quota exceeded >&2; exit 1; }'`, n.Dir)
		err = errors.Join(err, n.StartDaemon(ctx, "--floating-ip-command", command))
	}
	return err
}

func (r *floatingRun) upgradeWithoutQuorum(ctx context.Context) error {
	return r.withoutFailures(ctx, "upgrade", func(holder *node, _ *load) error {
		old, bin := renewer(holder), filepath.Join(holder.Dir, "bin")
		r.killDaemons()
		err := errors.Join(os.Rename(filepath.Join(bin, "next", "gitswarm"), filepath.Join(bin, "gitswarm")), r.startDaemons(ctx),
			lab.Poll(ctx, r.recovery, "the process is replaced", func() bool { return renewer(holder) != old }))
		if err != nil {
			return err
		}
		if now, err := r.awaitCalm(ctx); now != holder {
			return errors.Join(err, errors.New("the address moved during an upgrade"))
		}
		return nil
	})
}

// failCommand restricts the address to a node whose command fails, and then lifts the restriction.
func (r *floatingRun) failCommand(ctx context.Context) error {
	holder, err := r.awaitCalm(ctx)
	broken := r.nodes[0]
	if broken == holder {
		broken = r.nodes[1]
	}
	err = errors.Join(err, os.WriteFile(filepath.Join(broken.Dir, "refuse"), nil, 0o600),
		r.gitswarm(ctx, "node", "label", broken.Name, "edge=yes"), r.gitswarm(ctx, "cluster", "set", "--floating-ip-nodes", "edge"))
	if err != nil {
		return err
	}
	err = lab.Poll(ctx, r.recovery, "status quotes the command's error", func() bool {
		text, _ := r.nodes[0].Run(ctx, "status")
		r.state("status", fmt.Sprint("quotes the error: ", strings.Contains(text, "quota exceeded")), "\n"+text)
		return strings.Contains(text, "quota exceeded")
	})
	if calls, _ := os.ReadFile(filepath.Join(broken.Dir, "calls")); err != nil || strings.Count(string(calls), floatingIPv4) < 3 {
		return errors.Join(err, fmt.Errorf("the command was called with %q", calls))
	}
	if err := r.gitswarm(ctx, "cluster", "set", "--floating-ip-nodes", ""); err != nil {
		return err
	}
	_, err = r.awaitHolder(ctx, broken)
	return err
}

func (r *floatingRun) unset(ctx context.Context) error {
	err := r.gitswarm(ctx, "cluster", "set", "--floating-ip", "")
	for _, n := range r.nodes {
		err = errors.Join(err, lab.Poll(ctx, time.Minute, "nothing of the floating IP is left on "+n.Name, func() bool {
			text := r.traces(ctx, n)
			return renewer(n) == 0 && !strings.Contains(text, floatingIPv4) && !strings.Contains(text, floatingIPv6) && !strings.Contains(text, "floating")
		}))
	}
	return err
}
