package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	managers = 3
	patience = 5 * time.Minute // how long anything may take
)

// A stage has a cluster on it: three managers, and a host for the crowd.
type stage struct {
	out     io.Writer
	o       options
	lab     *lab.Lab
	cluster *lab.Cluster
	repo    *lab.Repo
	crowd   *lab.Program
	said    *journal // of the crowd
	version int      // of the service that changes
}

// set opens the hosts and forms a cluster of the managers.
func set(ctx context.Context, out io.Writer, o options) (_ *stage, err error) {
	note("building gitswarm and the example web server")
	s := &stage{out: out, o: o}
	if s.lab, err = lab.New(ctx, io.Discard); err != nil {
		return nil, err
	}
	if s.cluster, err = s.lab.NewCluster(managers + 1); err == nil {
		err = s.form(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.clear())
	}
	return s, nil
}

func (s *stage) form(ctx context.Context) (err error) {
	if err := s.cluster.PushApp("v1"); err != nil {
		return err
	}
	if s.repo, _, err = s.cluster.NewRepo("stacks"); err != nil {
		return err
	}
	if _, err := s.repo.Push("begin"); err != nil {
		return err
	}
	first, run := s.cluster.Hosts[0], lab.Typed(ctx)
	for i, h := range s.cluster.Hosts[:managers] {
		if err := h.StartDaemon(ctx); err != nil {
			return fmt.Errorf("%w\ndaemon log:\n%s", err, h.Log(4000))
		}
		if i == 0 {
			_, err = run(h, "init", "--advertise", h.Address)
		} else {
			err = h.Join("manager", first, run)
		}
		if err != nil {
			return err
		}
	}
	_, err = run(first, "source", "add", "--repo", s.repo.Bare, "--branch", "main", "--yes")
	return err
}

// gather starts the crowd and waits until a manager calls every node ready.
func (s *stage) gather(ctx context.Context) error {
	note("joining %d agents", s.o.agents)
	token, err := s.cluster.Hosts[0].Token("worker", lab.Typed(ctx))
	if err != nil {
		return err
	}
	c := crowd{Agents: s.o.agents, Token: token, Paths: s.o.paths, Dir: "/run/crowd"} // the host's /run is in memory
	for _, h := range s.cluster.Hosts[:managers] {
		c.Managers = append(c.Managers, h.Endpoint())
	}
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	host := s.cluster.Hosts[managers]
	began := time.Now()
	if s.crowd, err = host.Spawn("crowd", []string{crowdEnv + "=" + string(text)}, self); err != nil {
		return err
	}
	if s.said, err = openJournal(filepath.Join(host.Dir, "crowd.log")); err != nil {
		return err
	}
	if err := s.whole(ctx); err != nil {
		return err
	}
	s.row(fmt.Sprintf("join %d nodes with a token, until all are ready", s.o.agents), fmt.Sprintf("%.1f s", time.Since(began).Seconds()), "")
	return nil
}

// whole waits until all nodes are ready.
func (s *stage) whole(ctx context.Context) error {
	ready := 0
	for deadline := time.Now().Add(patience); ready < s.o.agents+managers; {
		if _, err := os.Stat(fmt.Sprintf("/proc/%d", s.crowd.PID())); err != nil || time.Now().After(deadline) {
			return fmt.Errorf("wait until all nodes are ready: only %d are ready; agent output:\n%s", ready, s.said.last(4000))
		}
		if err := sleep.For(ctx, 3*time.Second); err != nil {
			return err
		}
		ready = 0
		nodes, _ := s.cluster.Hosts[0].Nodes(ctx) // it is asked again
		for _, node := range nodes {
			if node.State == "ready" {
				ready++
			}
		}
		note("%d nodes are ready", ready)
	}
	return nil
}

// clear ends everything and removes every trace.
func (s *stage) clear() error {
	note("cleaning up")
	var errs []error
	if s.cluster != nil {
		errs = append(errs, s.keepLogs(), s.cluster.Close())
	}
	return errors.Join(append(errs, s.lab.Close())...)
}

// keepLogs copies what was logged to where the command line says.
func (s *stage) keepLogs() error {
	if s.o.log == "" {
		return nil
	}
	errs := []error{os.MkdirAll(s.o.log, 0o755)}
	for _, h := range s.cluster.Hosts {
		errs = append(errs, os.WriteFile(filepath.Join(s.o.log, h.Name+".log"), []byte(h.Log(64<<20)), 0o600))
	}
	if s.said != nil {
		text, err := os.ReadFile(s.said.path)
		errs = append(errs, err, os.WriteFile(filepath.Join(s.o.log, "crowd.log"), text, 0o600))
	}
	return errors.Join(errs...)
}

func (s *stage) header() {
	fmt.Fprintf(s.out, "%d agents, %d managers, %d cores, load %s at the start; medians (min–max)\n\n", s.o.agents, managers, runtime.NumCPU(), stats.Load())
	s.row("what", "figure", "goal")
	s.row("---", "---", "---")
}

func (s *stage) footer() { fmt.Fprintf(s.out, "\nload %s at the end\n", stats.Load()) }

func (s *stage) row(cells ...string) { fmt.Fprintln(s.out, stats.Row(cells...)) }

// note says on stderr how far it is.
func note(format string, args ...any) {
	fmt.Fprintf(os.Stderr, time.Now().Format("15:04:05 ")+format+"\n", args...)
}
