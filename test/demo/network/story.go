package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

type story struct {
	*narrator.Stage
	client *http.Client  // beside the cluster
	away   time.Duration // how long a machine is cut off
}

// tell deploys the stack, calls it in every way, and cuts a machine off.
func (s story) tell(ctx context.Context) error {
	for _, act := range []func(context.Context) error{s.form, s.deploy, s.callByName, s.callEveryMachine, s.cutOff} {
		if err := act(ctx); err != nil {
			return err
		}
	}
	s.Say("done")
	return nil
}

// form makes a cluster whose last three machines are for the stack.
func (s story) form(ctx context.Context) error {
	s.Say("act 1: form a five-node cluster; the shop runs on n3, n4 and n5")
	quiet := lab.Typed(ctx)
	if err := s.Cluster.Form(narrator.Managers, quiet); err != nil {
		return err
	}
	for _, h := range s.Cluster.Hosts[2:] {
		if _, err := quiet(s.Cluster.Hosts[0], "node", "label", h.Name, "shop=yes"); err != nil {
			return err
		}
	}
	return nil
}

func (s story) deploy(ctx context.Context) error {
	s.Say("act 2: push web, api, cache and worker")
	if err := s.Repo.Write(map[string]string{"shop/compose.yaml": s.compose()}); err != nil {
		return err
	}
	commit, err := s.Repo.Push("shop: open")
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
	s.Mark("the shop is deployed")
	_, err = typed(first, "ps")
	return err
}

// chain asks web, which asks api, which asks cache, each by its name.
var chain = "/get?url=" + url.QueryEscape("http://api:8080/get?url="+url.QueryEscape("http://cache:8080/"))

// callByName expects that services on different machines find each other.
func (s story) callByName(ctx context.Context) error {
	s.Say("act 3: service discovery: web calls api and api calls cache, by name and across nodes")
	said, err := s.ask(ctx, s.Cluster.Hosts[0], chain)
	if err != nil {
		return err
	}
	s.Say("  %s", said)
	if !strings.HasPrefix(said, "hello from cache") {
		return fmt.Errorf("unexpected response from cache: %s", said)
	}
	replicas := make(map[string]int)
	for range 30 {
		said, err := s.ask(ctx, s.Cluster.Hosts[0], "/get?url="+url.QueryEscape("http://api:8080/"))
		if err != nil {
			return err
		}
		replicas[hostOf(said)]++
	}
	if len(replicas) != 3 {
		return fmt.Errorf("web reached %v, want the three replicas of api", replicas)
	}
	s.Mark("service names resolve to every replica, on any node: %s", spread(replicas))
	return nil
}

// callEveryMachine expects the published port on all machines, evenly spread,
// and that the application sees who called.
func (s story) callEveryMachine(ctx context.Context) error {
	s.Say("act 4: routing mesh: every node serves port %d, with or without a local replica", port)
	total := make(map[string]int)
	for _, h := range s.Cluster.Hosts {
		replicas := make(map[string]int)
		for range 30 {
			said, err := s.ask(ctx, h, "/")
			if err != nil {
				return err
			}
			if !strings.HasSuffix(said, "to "+lab.Outside) {
				return fmt.Errorf("through %s the application did not see the client's address %s: %s", h.Name, lab.Outside, said)
			}
			replicas[hostOf(said)]++
			total[hostOf(said)]++
		}
		s.Say("  %s: %s", h.Name, spread(replicas))
	}
	for host, n := range total {
		if len(total) != 3 || n < 45 || n > 55 {
			return fmt.Errorf("150 requests were distributed as %v (%s: %d), want 50 for each of three replicas", total, host, n)
		}
	}
	s.Mark("all five nodes served port %d, balanced the load evenly, and preserved the client address %s", port, lab.Outside)
	return nil
}

// cutOff cuts a machine with replicas off, and expects that every name and port
// is right soon after it is back.
func (s story) cutOff(ctx context.Context) error {
	lost := s.Cluster.Hosts[3]
	s.Say("act 5: partition %s from the network for %s", lost.Name, s.away)
	if err := lost.Cut(); err != nil {
		return err
	}
	began := time.Now()
	s.Mark("partitioned %s", lost.Name)
	if err := s.untilRight(ctx, s.Cluster.Hosts[:3]); err != nil {
		return err
	}
	s.Mark("the other nodes recovered %.1f s later", time.Since(began).Seconds())

	if err := sleep.For(ctx, s.away-time.Since(began)); err != nil {
		return err
	}
	if err := lost.Heal(); err != nil {
		return err
	}
	began = time.Now()
	s.Mark("%s is reconnected", lost.Name)
	if err := s.untilRight(ctx, s.Cluster.Hosts); err != nil {
		return err
	}
	took := time.Since(began)
	s.Mark("service names and ports worked on all nodes %.1f s later, without a restart", took.Seconds())
	_, err := s.Typed(ctx)(s.Cluster.Hosts[0], "ps")
	return err
}

// untilRight waits until, through each of the machines, every replica answers
// and nothing else is tried.
func (s story) untilRight(ctx context.Context, hosts []*lab.Host) error {
	var wrong error
	err := lab.Poll(ctx, time.Minute, "all service names and ports work", func() bool {
		wrong = s.right(ctx, hosts)
		return wrong == nil
	})
	return errors.Join(err, wrong)
}

func (s story) right(ctx context.Context, hosts []*lab.Host) error {
	for _, h := range hosts {
		web, api := make(map[string]int), make(map[string]int)
		for range 6 {
			said, err := s.ask(ctx, h, "/")
			if err != nil {
				return err
			}
			web[hostOf(said)]++
			if said, err = s.ask(ctx, h, "/get?url="+url.QueryEscape("http://api:8080/")); err != nil {
				return err
			}
			api[hostOf(said)]++
		}
		if len(web) != 3 || len(api) < 2 {
			return fmt.Errorf("through %s: web responses %s, api responses %s", h.Name, spread(web), spread(api))
		}
	}
	return nil
}

// hostOf reads the container's name out of "hello from VERSION on HOST to CLIENT".
func hostOf(said string) string {
	words := strings.Fields(said)
	if len(words) < 5 {
		return said
	}
	return words[4]
}

// spread prints how often each answered.
func spread(replicas map[string]int) string {
	var words []string
	for _, host := range slices.Sorted(maps.Keys(replicas)) {
		words = append(words, fmt.Sprintf("%s %d×", host, replicas[host]))
	}
	return strings.Join(words, ", ")
}
