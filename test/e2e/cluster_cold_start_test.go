package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	shortCertLifetime = time.Minute     // the minimum that init accepts
	coldStartTimeout  = 3 * time.Minute // for the cluster to recover unattended
	coldStartPort     = 8087
)

// TestColdStartWithExpiredCertsAndNewAddresses checks that a cluster recovers without an operator
// after all hosts were off: every certificate has expired, every address has changed, and the hosts
// have no DNS names.
func TestColdStartWithExpiredCertsAndNewAddresses(t *testing.T) {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	c.formWithShortLivedCerts()
	c.deploy(7, fmt.Sprintf("    ports: [\"%d:8080\"]\n", coldStartPort), "")

	for _, h := range c.Hosts {
		must(t, h.Crash())
	}
	onHosts.releaseWhile(c.awaitExpiry)
	for i, h := range c.Hosts {
		h.Move("10.88.0." + strconv.Itoa(101+i))
	}
	began := time.Now()
	c.bootAll()
	var problem error
	timeout := lab.Poll(t.Context(), coldStartTimeout, "the cluster has recovered", func() bool {
		problem = c.checkRecovered(7)
		return problem == nil
	})
	must(t, errors.Join(timeout, problem))
	t.Logf("recovered %s after boot", time.Since(began).Round(100*time.Millisecond))
	var status string
	c.until("the probes that went to old addresses are superseded", func() bool {
		status = c.on(c.Hosts[0], 0, "status")
		return strings.Contains(status, "1/1 stacks healthy")
	})
	expect(t, "the status", status, "3/3 managers", "5/5 nodes", "7/7")
	c.staysExactly(7)
}

// formWithShortLivedCerts forms a cluster whose certificates expire after a minute and whose nodes
// detect their own addresses.
func (c *cluster) formWithShortLivedCerts() {
	c.t.Helper()
	var err error
	c.Cluster, err = shared.NewCluster(5)
	must(c.t, err)
	must(c.t, c.PushApp("v1"))
	var url string
	c.repo, url, err = c.NewRepo("repo")
	must(c.t, err)
	_, err = c.repo.Push("begin")
	must(c.t, err)
	c.bootAll()

	c.on(c.Hosts[0], 0, "init", "--cert-expiry", shortCertLifetime.String(), "--repo", url, "--branch", "main", "--yes")
	for i, h := range c.Hosts[1:] {
		role := "worker"
		if i+1 < managers {
			role = "manager"
		}
		must(c.t, h.Join(role, c.Hosts[0], lab.Typed(c.t.Context())))
	}
	c.until("all nodes are ready", c.allReady)
}

// bootAll concurrently boots the hosts and starts the daemons that are off.
func (c *cluster) bootAll() {
	c.t.Helper()
	errs := make([]error, len(c.Hosts))
	var started sync.WaitGroup
	for i, h := range c.Hosts {
		started.Go(func() {
			if !h.Booted() {
				errs[i] = h.Boot()
			}
			if errs[i] == nil && !h.On() {
				errs[i] = h.StartDaemon(c.t.Context())
			}
		})
	}
	started.Wait()
	must(c.t, errors.Join(errs...))
}

// awaitExpiry waits until the certificates of all hosts have expired.
func (c *cluster) awaitExpiry() {
	c.t.Helper()
	for _, h := range c.Hosts {
		rest, err := os.ReadFile(filepath.Join(h.Dir, "data", "identity", "node.pem"))
		must(c.t, err)
		for block := new(pem.Block); block != nil && block.Type != "CERTIFICATE"; {
			if block, rest = pem.Decode(rest); block != nil && block.Type == "CERTIFICATE" {
				certificate, err := x509.ParseCertificate(block.Bytes)
				must(c.t, err)
				pause(c.t, time.Until(certificate.NotAfter)+time.Second)
			}
		}
	}
}

// checkRecovered returns an error unless all nodes are ready, the given number of replicas is
// running and the published port responds on every host.
func (c *cluster) checkRecovered(replicas int) error {
	for _, h := range c.Hosts[:managers] {
		if text, exit := h.Run(c.t.Context(), "status"); exit != 0 {
			return fmt.Errorf("status on %s (exit %d): %s", h.Name, exit, text)
		}
	}
	if !c.allReady() {
		return errors.New("not all nodes are ready")
	}
	if now := running(c.t, c.Hosts...); !exactly(replicas, now) {
		return fmt.Errorf("wrong replicas running: %v", now)
	}
	for _, h := range c.Hosts {
		if _, err := lab.Get(c.t.Context(), c.Client(), fmt.Sprintf("http://%s:%d/", h.Address, coldStartPort)); err != nil {
			return fmt.Errorf("published port on %s: %w", h.Name, err)
		}
	}
	return nil
}
