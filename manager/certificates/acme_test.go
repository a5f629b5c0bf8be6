package certificates

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/acme"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func insecure() http.RoundTripper {
	return &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // local Pebble server
}

var (
	pebbleDir   string // created by TestMain
	buildPebble = sync.OnceValues(func() (string, error) { return acme.Build(context.Background(), pebbleDir) })
)

// withPebble starts Pebble as the cluster's CA, behind one proxy for production and one for
// staging. Pebble rejects orders for the blocked names.
func (c *cluster) withPebble(blocked ...string) (production, staging *caProxy, root *x509.CertPool) {
	c.Helper()
	binary, err := buildPebble()
	if err != nil {
		c.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	pebble, err := acme.Start(ctx, acme.Config{
		Program: binary, Dir: c.TempDir(), Address: "127.0.0.1:0", HTTPPort: c.port, DNSServer: c.names.Address, Blocked: blocked,
		EABKeys: c.eabKeys,
	})
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { pebble.Close() })
	text, err := pebble.Root(ctx)
	if err != nil {
		c.Fatal(err)
	}
	root = x509.NewCertPool()
	root.AppendCertsFromPEM(text)
	production, staging = newCAProxy(c.T, pebble.Directory), newCAProxy(c.T, pebble.Directory)
	c.authority = authority{
		directory: production.URL + "/dir", staging: staging.URL + "/dir", email: "ana@example.org",
		roots: append(pemOf(production), pemOf(staging)...),
	}
	return production, staging, root
}

func pemOf(f *caProxy) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw})
}

// served returns the certificate that nodes serve for host, according to the leader's state.
func (c *cluster) served(host string) (pair tls.Certificate, issuer string) {
	c.Helper()
	m := c.leader()
	best := m.best(host)
	if best.Content == "" {
		return pair, ""
	}
	return c.keyPair(m, best), best.Issuer
}

func (m *manager) best(host string) swarm.HostCertificate {
	view := m.store.View()
	best, _ := swarm.IndexCertificates(view.Certificates()).For(host, view.Now())
	return best
}

func (c *cluster) keyPair(m *manager, certificate swarm.HostCertificate) (pair tls.Certificate) {
	c.Helper()
	content, err := m.blobs.Get(c.Context(), certificate.Content)
	if err == nil {
		pair, err = tls.X509KeyPair(content, content)
	}
	if err != nil {
		c.Fatal(err)
	}
	return pair
}

func (c *cluster) awaitSigned(host string, root *x509.CertPool) tls.Certificate {
	c.Helper()
	var pair tls.Certificate
	c.waitFor(host+" has a certificate from the CA", func() bool {
		m := c.leader()
		best := m.best(host)
		if best.Issuer == c.authority.directory { // until then, the test may kill m
			pair = c.keyPair(m, best)
		}
		return pair.Leaf != nil
	})
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			c.Fatal(err)
		}
		intermediates.AddCert(certificate)
	}
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: root, Intermediates: intermediates}); err != nil {
		c.Error(err)
	}
	return pair
}

// The next leader must resume the same order, whatever stage it had reached.
func TestOrderSurvivesLeaderFailover(t *testing.T) {
	t.Parallel()
	for when, part := range map[string]string{"validation has started": "chalZ", "the CA has issued": "finalize-order"} {
		t.Run("when "+when, func(t *testing.T) {
			c := newCluster(t, 3, "shop.example.org")
			production, _, root := c.withPebble()
			killed := make(chan *manager, 1)
			production.after[part] = func() { killed <- c.killLeader() }
			c.startAll(3)

			c.awaitSigned("shop.example.org", root)
			orders, signed, extra := production.count("order-plz"), production.count("finalize-order"), c.unplannedFailovers(1)
			if orders > 1+extra || signed != 1 {
				t.Errorf("got %d orders and %d finalizations after %d unplanned failovers, want 1 each", orders, signed, extra)
			}
			checkNoPlaintextKeys(t, (<-killed).dir)
			for _, m := range c.managers {
				checkNoPlaintextKeys(t, m.dir)
			}
		})
	}
}

// checkNoPlaintextKeys fails the test if a file under dir contains a private key or host name in
// plaintext.
func checkNoPlaintextKeys(t *testing.T, dir string) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		files++
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte("PRIVATE KEY")) || bytes.Contains(data, []byte("example.org")) {
			t.Errorf("%s contains plaintext", path)
		}
		return err
	})
	if err != nil || files < 5 {
		t.Errorf("found %d files in %s, err = %v; want at least 5", files, dir, err)
	}
}

func TestDNSMistakeFailsOnStagingAndIsReported(t *testing.T) {
	c := newCluster(t, 1, "shop.example.org", "lost.example.org", "other.example.net")
	production, _, root := c.withPebble()
	other, err := net.Listen("tcp", net.JoinHostPort("127.0.0.9", strconv.Itoa(c.port)))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.NotFoundHandler()}
	go server.Serve(other)
	defer server.Close()
	c.names.SetAddresses("lost.example.org")
	c.names.SetAddresses("other.example.net", "127.0.0.9")
	c.startAll(1)

	c.awaitSigned("shop.example.org", root)
	m := c.leader()
	var statuses []HostStatus
	c.waitFor("both failing hosts report a problem", func() bool {
		statuses = m.renewer.Status(m.store.View(), c.wanted())
		return statuses[0].Retry.After(wallClock()) && statuses[1].Retry.After(wallClock())
	})
	if want := "another server responded to the challenge"; !strings.HasPrefix(statuses[1].Problem, want) {
		t.Errorf("other.example.net: problem = %q, want prefix %q", statuses[1].Problem, want)
	}
	if statuses[0].Host != "lost.example.org" || statuses[0].Issuer != swarm.IssuerCluster || statuses[0].Problem == "" || statuses[2].Problem != "" {
		t.Errorf("unexpected status: %+v", statuses)
	}
	if orders := production.count("order-plz"); orders != 1 {
		t.Errorf("production CA got %d orders, want 1", orders)
	}

	c.names.SetAddresses("other.example.net", "127.0.0.1")
	if again, err := m.renewer.Retry(t.Context(), []string{"other.example.net"}); err != nil || len(again) != 1 {
		t.Fatal(again, err)
	}
	c.awaitSigned("other.example.net", root)
}

func TestNewLeaderRenewsCertificates(t *testing.T) {
	c := newCluster(t, 3, "shop.example.org")
	production, _, root := c.withPebble()
	c.startAll(3)
	first := c.awaitSigned("shop.example.org", root)
	killed := c.killLeader()
	if killed == c.leader() {
		t.Fatal("the killed manager is still the leader")
	}
	c.waitFor("the certificate is renewed", func() bool {
		m := c.leader()
		due := m.best("shop.example.org")
		if due.Issuer != c.authority.directory { // the new leader has not applied the whole log yet
			return false
		}
		if !c.keyPair(m, due).Leaf.Equal(first.Leaf) {
			return true
		}
		// The leader may have just overwritten the renewal time with the CA's suggestion.
		if due.Order == nil && due.Renew.After(wallClock()) {
			due.Renew = wallClock()
			_, _ = m.store.Propose(t.Context(), store.Command{PutCertificate: &due}) // retried on the next poll
		}
		return false
	})
	if orders, extra := production.count("order-plz"), c.unplannedFailovers(1); orders < 2 || orders > 2+extra {
		t.Errorf("got %d orders after %d unplanned failovers, want 2", orders, extra)
	}
}

// A name that fails validation, or that the CA blocks, must not delay the others in its order.
func TestManyNamesShareCertificates(t *testing.T) {
	hosts := append(names(40, "h%02d.example.org"), "blocked.example.org")
	c := newCluster(t, 1, hosts...)
	production, _, root := c.withPebble("blocked.example.org")
	c.names.SetAddresses("h07.example.org")
	c.startAll(1)
	for _, host := range hosts {
		if host != "h07.example.org" && host != "blocked.example.org" {
			c.awaitSigned(host, root)
		}
	}
	if signed := production.count("finalize-order"); signed > 2*maxGroupsPerDomain {
		t.Errorf("%d names used %d certificates", len(hosts), signed)
	}
	if _, issuer := c.served("h07.example.org"); issuer != swarm.IssuerCluster {
		t.Errorf("unresolvable name has issuer %q, want the cluster CA", issuer)
	}
	m := c.leader()
	status := m.renewer.Status(m.store.View(), []string{"blocked.example.org"})[0]
	if !strings.HasPrefix(status.Problem, "the CA does not issue certificates for this name") {
		t.Errorf("unexpected status for the blocked name: %+v", status)
	}
}

func TestWildcardUsesDNSChallenge(t *testing.T) {
	c := newCluster(t, 1, "*.example.org", "shop.example.org", "example.org")
	_, _, root := c.withPebble()
	key := filepath.Join(t.TempDir(), "dns.key")
	if err := os.WriteFile(key, []byte("\ufeffkey \"gitswarm\" {\r\n\talgorithm hmac-sha256;\r\n\tsecret \""+acme.UpdateSecret+"\";\r\n};\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	records, err := ParseRecords("rfc2136://" + c.names.Address + "?key=" + key)
	if err != nil {
		t.Fatal(err)
	}
	c.records = records
	c.startAll(1)
	c.awaitSigned("*.example.org", root)
	c.awaitSigned("shop.example.org", root)
	c.awaitSigned("example.org", root)
	c.waitFor("the challenge records are removed", func() bool { return len(c.names.TXT("_acme-challenge.example.org")) == 0 })
}

// No order may be placed before the Retry-After time.
func TestOrderHonorsRetryAfter(t *testing.T) {
	c := newCluster(t, 1, "shop.example.org")
	production, _, root := c.withPebble()
	c.authority.staging = ""
	orders := make(chan time.Time, 100)
	production.rateLimit = func(part string) (http.Header, string) {
		if part != "order-plz" {
			return nil, ""
		}
		if orders <- time.Now(); len(orders) > 1 {
			return nil, ""
		}
		return http.Header{"Retry-After": {"5"}}, "too many new orders (300) from this account in the last 3h0m0s, retry after soon"
	}
	c.startAll(1)
	c.awaitSigned("shop.example.org", root)
	if refused, retried := <-orders, <-orders; retried.Sub(refused) < 5*time.Second {
		t.Errorf("ordered again after %s, want at least 5s", retried.Sub(refused))
	}
}
