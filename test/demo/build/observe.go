package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// An act is a change to the running stack, with its expected effects.
type act struct {
	title    string
	do       func(context.Context) error
	builds   bool   // a builder process runs
	replaces bool   // containers are replaced
	page     string // what the stack serves afterwards
}

// observe performs an act under load and checks its effects from outside.
func (s *story) observe(ctx context.Context, a act) error {
	s.Say("%s", a.title)
	before, err := s.containerPIDs()
	if err != nil {
		return err
	}
	earlier, err := s.builders() // a builder prunes its cache after its build has ended
	if err != nil {
		return err
	}
	requests, built := 0, false
	stopLoad := repeat(ctx, func() error {
		requests++
		_, err := s.get(ctx, s.Cluster.Hosts[requests%nodes])
		return err
	})
	stopWatch := repeat(ctx, func() error {
		pids, err := s.builders()
		built = built || slices.ContainsFunc(pids, func(pid string) bool { return !slices.Contains(earlier, pid) })
		return err
	})
	if err = a.do(ctx); err == nil {
		err = s.awaitPage(ctx, s.Cluster.Hosts, a.page)
	}
	after, listErr := s.containerPIDs()
	if err := errors.Join(err, listErr, stopLoad(), stopWatch()); err != nil {
		return err
	}
	replaced := !slices.Equal(before, after)
	effects := fmt.Sprintf("builder ran: %t, containers replaced: %t", built, replaced)
	if built != a.builds || replaced != a.replaces {
		return fmt.Errorf("%s; want %t and %t", effects, a.builds, a.replaces)
	}
	s.Mark("%s: serving %q, 0 of %d requests failed, %s", a.title, a.page, requests, effects)
	return nil
}

// repeat calls check until it fails or stop is called. Stop returns the failure.
func repeat(ctx context.Context, check func() error) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		err := check()
		for err == nil && sleep.For(ctx, 10*time.Millisecond) == nil {
			err = check()
		}
		result <- err
	}()
	return func() error {
		cancel()
		return <-result
	}
}

// builders lists the builder processes of all nodes.
func (s *story) builders() ([]string, error) {
	binary := filepath.Join(filepath.Dir(s.Cluster.Bin), buildproto.Binary)
	processes, err := filepath.Glob("/proc/[0-9]*")
	return slices.DeleteFunc(processes, func(process string) bool {
		executable, _ := os.Readlink(process + "/exe") // it may have exited
		return executable != binary
	}), err
}

func (s *story) containerPIDs() (pids []string, err error) {
	found, err := s.Cluster.Containers()
	for _, containers := range found {
		for _, container := range containers {
			pids = append(pids, container.ID)
		}
	}
	slices.Sort(pids)
	return pids, err
}

// hostKey is the context key of the node that a request connects to.
type hostKey struct{}

// trustCluster creates the HTTPS client, once the cluster has created its CA.
func (s *story) trustCluster(ctx context.Context) error {
	roots := x509.NewCertPool()
	s.client = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return s.Cluster.Dial(ctx, network, net.JoinHostPort(ctx.Value(hostKey{}).(*lab.Host).Address, "443"))
		},
	}}
	return lab.Poll(ctx, time.Minute, "the cluster has a root certificate", func() bool {
		root, exit := s.Cluster.Hosts[0].Run(ctx, "cert", "root")
		return exit == 0 && roots.AppendCertsFromPEM([]byte(root))
	})
}

func (s *story) get(ctx context.Context, h *lab.Host) (string, error) {
	return lab.Get(context.WithValue(ctx, hostKey{}, h), s.client, "https://"+domain+"/file/page")
}

func (s *story) awaitPage(ctx context.Context, hosts []*lab.Host, want string) error {
	for _, h := range hosts {
		var page string
		var last error
		err := lab.Poll(ctx, time.Minute, h.Name+" serves "+want, func() bool {
			page, last = s.get(ctx, h)
			return last == nil && page == want
		})
		if err != nil {
			return errors.Join(fmt.Errorf("%w: got %q", err, page), last)
		}
	}
	return nil
}
