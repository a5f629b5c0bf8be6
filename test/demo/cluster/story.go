package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

type story struct{ *narrator.Stage }

// tell forms the cluster, and breaks it twice.
func (s story) tell(ctx context.Context) error {
	for _, act := range []func(context.Context) error{s.form, s.deploy, s.loseLeader, s.loseWorker, s.regainWorker} {
		if err := act(ctx); err != nil {
			return err
		}
	}
	s.Say("done")
	return nil
}

// form types what makes a cluster of five machines.
func (s story) form(ctx context.Context) error {
	s.Say("act 1: three managers, two workers")
	if err := s.Cluster.Form(narrator.Managers, s.Typed(ctx)); err != nil {
		return err
	}
	first := s.Cluster.Hosts[0]
	if err := lab.Poll(ctx, time.Minute, "all nodes are ready", func() bool { return s.ready(ctx, first) == narrator.Machines }); err != nil {
		return err
	}
	s.Mark("the cluster has five nodes")
	_, err := s.Typed(ctx)(first, "node", "ls")
	return err
}

// ready counts the nodes that a manager calls ready.
func (s story) ready(ctx context.Context, manager *lab.Host) (n int) {
	nodes, err := manager.Nodes(ctx)
	if err != nil {
		return 0
	}
	for _, node := range nodes {
		if node.State == "ready" {
			n++
		}
	}
	return n
}

// deploy brings ten replicas up.
func (s story) deploy(ctx context.Context) error {
	s.Say("act 2: push a web service with ten replicas")
	commit, err := s.push("web: say hello", "v1")
	if err != nil {
		return err
	}
	typed := s.Typed(ctx)
	if _, err := typed(s.Cluster.Hosts[0], "source", "add", "--repo", s.URL, "--branch", "main", "--yes"); err != nil {
		return err
	}
	if _, err := typed(s.Cluster.Hosts[1], "status", "--wait", "--revision", commit, "--timeout", "3m"); err != nil {
		return err
	}
	text, total, err := s.where()
	if err == nil && total != replicas {
		err = fmt.Errorf("%d replicas are running, want %d: %s", total, replicas, text)
	}
	s.Mark("ten replicas are running: %s", text)
	return err
}

// loseLeader kills the leader's daemon during a rollout.
func (s story) loseLeader(ctx context.Context) error {
	s.Say("act 3: push v2 and kill -9 the leader during the rolling update")
	before, err := s.Cluster.Containers()
	if err != nil {
		return err
	}
	leader := s.Cluster.Leader(ctx)
	if leader == nil {
		return errors.New("no leader found")
	}
	next := s.Cluster.Hosts[0]
	if next == leader {
		next = s.Cluster.Hosts[1]
	}
	commit, err := s.push("web: say it better", "v2")
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() {
		_, err := s.Typed(ctx)(next, "status", "--wait", "--revision", commit, "--timeout", "3m")
		done <- err
	}()
	if err := s.until(ctx, "three replicas are updated", func(found map[*lab.Host][]lab.Process) bool { return fresh(before, found) >= 3 }); err != nil {
		return errors.Join(err, <-done)
	}
	if err := s.killLeader(ctx, leader, next); err != nil {
		return errors.Join(err, <-done)
	}
	if err := <-done; err != nil {
		return err
	}
	if err := s.restart(ctx, leader); err != nil {
		return err
	}
	err = s.until(ctx, "ten updated replicas are running, with no duplicates", func(found map[*lab.Host][]lab.Process) bool {
		return tenOnce(found) && fresh(before, found) == replicas
	})
	if err != nil {
		return err
	}
	text, _, err := s.where()
	s.Mark("all ten replicas run v2: %s", text)
	return err
}

// restart starts a daemon again, as systemd would have done long before.
func (s story) restart(ctx context.Context, h *lab.Host) error {
	if err := h.StartDaemon(ctx); err != nil {
		return fmt.Errorf("%w\ndaemon log:\n%s", err, h.Log(4000))
	}
	err := lab.Poll(ctx, time.Minute, h.Name+" is ready", func() bool { return s.ready(ctx, h) == narrator.Machines })
	if err != nil {
		return err
	}
	s.Mark("the daemon on %s has restarted", h.Name)
	return nil
}

// killLeader expects that containers live on, and that another manager takes
// writes.
func (s story) killLeader(ctx context.Context, leader, next *lab.Host) error {
	leader.Kill()
	began := time.Now()
	s.Mark("killed the leader %s with SIGKILL during the rolling update", leader.Name)
	err := lab.Poll(ctx, time.Minute, "a write is accepted", func() bool {
		_, exit := next.Run(ctx, "node", "label", "n5", "seen=after")
		return exit == 0
	})
	if err != nil {
		return err
	}
	s.Mark("%s accepted a write %.1f s later", next.Name, time.Since(began).Seconds())
	alive, err := leader.Containers()
	if err == nil && len(alive) == 0 {
		err = fmt.Errorf("the containers on %s exited with the daemon", leader.Name)
	}
	return err
}

// fresh counts the containers that were not there before.
func fresh(before, after map[*lab.Host][]lab.Process) (n int) {
	for h, found := range after {
		for _, p := range found {
			if !slices.Contains(before[h], p) {
				n++
			}
		}
	}
	return n
}

// loseWorker takes the power of a worker.
func (s story) loseWorker(ctx context.Context) error {
	worker := s.Cluster.Hosts[narrator.Machines-1]
	s.Say("act 4: %s loses power", worker.Name)
	had, err := worker.Containers()
	if err != nil {
		return err
	}
	if err := worker.Crash(); err != nil {
		return err
	}
	began := time.Now()
	s.Mark("%s lost power while running %d replicas", worker.Name, len(had))
	if err := s.until(ctx, "ten replicas are running on the remaining nodes", tenOnce); err != nil {
		return err
	}
	text, _, err := s.where()
	s.Mark("ten replicas are running again %.1f s later: %s", time.Since(began).Seconds(), text)
	return err
}

// tenOnce reports whether every slot runs, and none twice.
func tenOnce(found map[*lab.Host][]lab.Process) bool {
	slots := make(map[string]bool)
	total := 0
	for _, its := range found {
		for _, p := range its {
			slots[p.Hostname[:strings.LastIndexByte(p.Hostname, '-')]] = true
			total++
		}
	}
	return total == replicas && len(slots) == replicas
}

// regainWorker turns the worker on again, and expects no ghosts.
func (s story) regainWorker(ctx context.Context) error {
	s.Say("act 5: the worker rejoins")
	first, worker := s.Cluster.Hosts[0], s.Cluster.Hosts[narrator.Machines-1]
	if err := worker.Boot(); err != nil {
		return err
	}
	if err := worker.StartDaemon(ctx); err != nil {
		return fmt.Errorf("%w\ndaemon log:\n%s", err, worker.Log(4000))
	}
	if err := lab.Poll(ctx, time.Minute, "all nodes are ready", func() bool { return s.ready(ctx, first) == narrator.Machines }); err != nil {
		return err
	}
	if err := s.until(ctx, "ten replicas are running, with no duplicates", tenOnce); err != nil {
		return err
	}
	s.Mark("all five nodes are ready; ten replicas are running, with no duplicates")
	typed := s.Typed(ctx)
	for _, args := range [][]string{{"node", "ls"}, {"status"}} {
		if _, err := typed(first, args...); err != nil {
			return err
		}
	}
	return nil
}
