package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// site is the hosts, each with a manager, a container with the load program, and later an etcd member.
type site struct {
	*lab.Cluster
	repo       *lab.Repo
	load, etcd string // paths of the programs
}

// A client runs the load program on a node and returns the number that it prints.
type client func(ctx context.Context, node int, args ...string) (float64, error)

func (s *site) start(ctx context.Context, dir string) (err error) {
	s.load, s.etcd = filepath.Join(dir, "load"), filepath.Join(dir, "etcd")
	for path, pkg := range map[string]string{s.load: ".", s.etcd: "go.etcd.io/etcd/server/v3"} {
		if output, err := exec.CommandContext(ctx, "go", "build", "-C", "test/bench/kv/load", "-o", path, pkg).CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w: %s", pkg, err, output)
		}
	}
	if err := errors.Join(s.PushProgram(s.load, "load:v1", lab.ImageConfig{Entrypoint: []string{"/load", "idle"}}), s.PushApp("v1")); err != nil {
		return err
	}
	compose := "x-gitswarm: {kv: true}\nservices:\n"
	for node, h := range s.Hosts {
		if err := h.StartDaemon(ctx); err != nil {
			return err
		}
		compose += fmt.Sprintf("  node%d: {image: '%s/load:v1', deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.hostname==%s]}}}\n", node, s.Registry, h.Name)
	}
	if err := s.Form(nodes, lab.Typed(ctx)); err != nil {
		return err
	}
	var url string
	if s.repo, url, err = s.NewRepo("repo"); err != nil {
		return err
	}
	if _, err := s.repo.Push("begin"); err != nil {
		return err
	}
	if _, err := lab.Typed(ctx)(s.Hosts[0], "source", "add", "--repo", url, "--branch", "main", "--yes"); err != nil {
		return err
	}
	_, err = s.deploy(ctx, "load", compose)
	return err
}

// deploy returns the time from the push of a stack until its rollout has finished.
func (s *site) deploy(ctx context.Context, stack, compose string) (time.Duration, error) {
	if err := s.repo.Write(map[string]string{stack + "/compose.yaml": compose}); err != nil {
		return 0, err
	}
	commit, err := s.repo.Push(stack)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	_, err = lab.Typed(ctx)(s.Hosts[0], "status", "--wait", "--revision", commit, "--timeout", "3m")
	return time.Since(start), err
}

// startEtcd starts a member on each host, with its data on the same disk as the manager's. The members
// end with their hosts.
func (s *site) startEtcd(ctx context.Context) error {
	peerURL := func(h *lab.Host) string { return "http://" + h.Address + ":2380" }
	var members []string
	for _, h := range s.Hosts {
		members = append(members, h.Name+"="+peerURL(h))
	}
	for _, h := range s.Hosts {
		_, err := h.Spawn("etcd", nil, s.etcd, "--name", h.Name, "--data-dir", filepath.Join(h.Dir, "etcd"), "--log-level", "error",
			"--listen-client-urls", "http://127.0.0.1:2379", "--advertise-client-urls", "http://127.0.0.1:2379",
			"--listen-peer-urls", peerURL(h), "--initial-advertise-peer-urls", peerURL(h), "--initial-cluster", strings.Join(members, ","))
		if err != nil {
			return err
		}
	}
	return lab.Poll(ctx, time.Minute, "etcd accepts writes", func() bool {
		_, err := throughput(1)(ctx, s.besideEtcd)
		return err == nil
	})
}

func (s *site) inContainer(ctx context.Context, node int, args ...string) (float64, error) {
	return number(lab.Typed(ctx)(s.Hosts[node], append([]string{"exec", fmt.Sprint("load/node", node), "--", "/load", "consul"}, args...)...))
}

func (s *site) besideEtcd(ctx context.Context, node int, args ...string) (float64, error) {
	return number(s.Hosts[node].Exec(ctx, append([]string{s.load, "etcd"}, args...)...))
}

func number(output string, err error) (float64, error) {
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(strings.TrimSpace(output), 64)
}
