package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

type story struct {
	*narrator.Stage
	options
	external external
	load     *load
}

// run deploys the stack, then injects failures and rolls out changes under load.
func (s *story) run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, s.external.close()) }()
	if err := s.formCluster(ctx); err != nil {
		return err
	}
	if err := s.deploy(ctx); err != nil {
		return err
	}
	if s.load, err = startLoad(ctx, s.Cluster, &s.external); err != nil {
		return err
	}
	defer s.load.stop()
	s.Say("starting load: 11 external clients, with and without keep-alive, and 5 WebSockets")
	for _, act := range []func(context.Context) error{s.killLeader, s.partitionNode, s.rollStopFirst, s.rollStartFirst, s.upgrade} {
		err := act(ctx)
		text, failed := s.load.tally()
		if err := errors.Join(err, failed); err != nil {
			return err
		}
		s.Mark("  %s; all WebSockets are open", text)
	}
	s.Say("done")
	return nil
}

// formCluster forms a cluster that uses the test ACME CA and can complete DNS-01 challenges, which
// the wildcard requires.
func (s *story) formCluster(ctx context.Context) error {
	s.Say("act 1: form a five-node cluster, with an external DNS server and Pebble, a test ACME CA")
	if err := s.external.start(ctx, s.Cluster); err != nil {
		return err
	}
	for _, h := range s.Cluster.Hosts {
		if err := s.external.useDNS(ctx, h); err != nil {
			return err
		}
	}
	for _, h := range s.Cluster.Hosts[:narrator.Managers] {
		h.Stop()
		if err := s.startDaemon(ctx, h); err != nil {
			return err
		}
	}
	if err := s.Cluster.Form(narrator.Managers, lab.Typed(ctx)); err != nil {
		return err
	}
	_, err := s.Typed(ctx)(s.Cluster.Hosts[0], "cluster", "set", "--acme-email", "ana@example.org",
		"--acme-url", s.external.ca.Directory, "--acme-root", s.external.file("root.pem"))
	return err
}

// startDaemon starts the daemon on h with credentials for RFC 2136 DNS updates, which only managers
// use.
func (s *story) startDaemon(ctx context.Context, h *lab.Host) error {
	err := h.StartDaemon(ctx, "--acme-dns", "rfc2136://"+dnsAddress+"?key="+s.external.file("dns.key"))
	if err != nil {
		return fmt.Errorf("%w\ndaemon log:\n%s", err, h.Log(4000))
	}
	return nil
}

// deploy deploys the stack and waits for its certificates.
func (s *story) deploy(ctx context.Context) error {
	s.Say("act 2: push a stack for %s, %s and *.example.org", shop, chat)
	commit, err := s.push("v1", "stop-first")
	if err != nil {
		return err
	}
	first, typed := s.Cluster.Hosts[0], s.Typed(ctx)
	if _, err := typed(first, "source", "add", "--repo", s.URL, "--branch", "main", "--yes"); err != nil {
		return err
	}
	if _, err := typed(first, "status", "--wait", "--revision", commit, "--timeout", "3m"); err != nil {
		return err
	}
	if err := s.checkCertificates(ctx); err != nil {
		text, _ := first.Run(ctx, "cert", "ls")
		return fmt.Errorf("%w\n%s", err, text)
	}
	s.Mark("every node serves HTTPS with certificates from the CA")
	for _, list := range []string{"route", "cert"} {
		if _, err := typed(first, list, "ls"); err != nil {
			return err
		}
	}
	return nil
}

// checkCertificates verifies that every node serves a certificate from the test CA for each domain.
func (s *story) checkCertificates(ctx context.Context) error {
	l := &load{cluster: s.Cluster, tls: s.external.tlsConfig()}
	for _, h := range s.Cluster.Hosts {
		for _, name := range []string{shop, chat, "ana.example.org"} {
			c, err := l.connect(ctx, h, name, l.tls)
			if err == nil {
				err = c.Close()
			}
			if err != nil {
				return fmt.Errorf("connect to %s on %s: %w", name, h.Name, err)
			}
		}
	}
	return nil
}

// killLeader kills the leader's daemon and restarts it after a second, as systemd would.
func (s *story) killLeader(ctx context.Context) error {
	s.Say("act 3: kill -9 the leader")
	leader := s.Cluster.Leader(ctx)
	if leader == nil {
		return errors.New("no leader found")
	}
	leader.Kill()
	s.Mark("killed the leader %s", leader.Name)
	if err := sleep.For(ctx, time.Second); err != nil {
		return err
	}
	if err := s.startDaemon(ctx, leader); err != nil {
		return err
	}
	if err := s.waitReady(ctx); err != nil {
		return err
	}
	next := s.Cluster.Leader(ctx)
	if next == nil {
		return errors.New("no leader found")
	}
	s.Mark("%s is the leader, and %s has rejoined", next.Name, leader.Name)
	return nil
}

// partitionNode disconnects a node that runs a shop replica, waits for failover, and reconnects the
// node.
func (s *story) partitionNode(ctx context.Context) error {
	lost := s.Cluster.Hosts[narrator.Machines-1]
	containers, err := lost.Containers()
	if err != nil || len(containers) == 0 {
		return errors.Join(err, fmt.Errorf("%s has no replica", lost.Name))
	}
	s.Say("act 4: partition %s from the network for %s", lost.Name, s.partitionTime)
	if err := s.load.partition(lost); err != nil {
		return err
	}
	start := time.Now()
	s.Mark("partitioned %s, which runs %d replicas", lost.Name, len(containers))
	err = lab.Poll(ctx, time.Minute, "all replicas are running on the remaining nodes", func() bool {
		found, err := s.Cluster.Containers()
		n := 0
		for _, h := range s.Cluster.Hosts[:narrator.Machines-1] {
			n += len(found[h])
		}
		return err == nil && n == shopReplicas+1 // plus the chat replica
	})
	if err != nil {
		return err
	}
	s.Mark("all replicas are running on the remaining nodes %.1f s later", time.Since(start).Seconds())
	if err := sleep.For(ctx, s.partitionTime-time.Since(start)); err != nil {
		return err
	}
	if err := s.load.heal(); err != nil {
		return err
	}
	if err := s.waitReady(ctx); err != nil {
		return err
	}
	s.Mark("%s has rejoined", lost.Name)
	return nil
}

func (s *story) rollStopFirst(ctx context.Context) error {
	s.Say("act 5: push v2 as a stop-first rolling update")
	return s.roll(ctx, "v2", "stop-first")
}

func (s *story) rollStartFirst(ctx context.Context) error {
	s.Say("act 6: push v1 again as a start-first rolling update")
	return s.roll(ctx, "v1", "start-first")
}

func (s *story) roll(ctx context.Context, version, order string) error {
	commit, err := s.push(version, order)
	if err != nil {
		return err
	}
	if _, err := s.Typed(ctx)(s.Cluster.Hosts[0], "status", "--wait", "--revision", commit, "--timeout", "3m"); err != nil {
		return err
	}
	s.Mark("shop is updated to %s (%s)", version, order)
	return nil
}

// upgrade restarts one daemon with a different build. The router must keep its existing client
// connections.
func (s *story) upgrade(ctx context.Context) error {
	h := s.Cluster.Hosts[narrator.Managers]
	s.Say("act 7: upgrade gitswarm on %s", h.Name)
	next, err := s.nextBuild(ctx)
	if err != nil {
		return err
	}
	before := s.Cluster.Bin
	defer func() { s.Cluster.Bin = before }()
	h.Stop()
	s.Cluster.Bin = next
	if err := s.startDaemon(ctx, h); err != nil {
		return err
	}
	if err := s.waitReady(ctx); err != nil {
		return err
	}
	s.Mark("%s runs the new build", h.Name)
	return sleep.For(ctx, 2*time.Second) // let the new router serve some requests
}

// nextBuild returns the path of the binary to upgrade to. A copy is enough, because builds are
// identified by file, not by content.
func (s *story) nextBuild(ctx context.Context) (string, error) {
	if s.nextBinary != "" {
		return s.nextBinary, nil
	}
	dir := filepath.Join(s.external.dir, "next")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	return filepath.Join(dir, "gitswarm"), command(ctx, "cp", s.Cluster.Bin, s.Cluster.Bin+"-shim", dir)
}

// waitReady waits until the cluster reports all nodes as ready.
func (s *story) waitReady(ctx context.Context) error {
	return lab.Poll(ctx, time.Minute, "all nodes are ready", func() bool {
		nodes, err := s.Cluster.Hosts[0].Nodes(ctx)
		n := 0
		for _, node := range nodes {
			if node.State == "ready" {
				n++
			}
		}
		return err == nil && n == narrator.Machines
	})
}
