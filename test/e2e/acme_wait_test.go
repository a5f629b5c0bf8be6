//go:build workflows

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestWorkflowWaitIncludesTheFirstOrderOfADomain(t *testing.T) {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() { must(t, c.close()) })
	var err error
	c.Cluster, err = shared.NewCluster(1)
	must(t, err)
	must(t, c.startWith(1))
	host, roots := c.Hosts[0], x509.NewCertPool()
	roots.AppendCertsFromPEM(settingsCluster{c, host, host}.useACME())
	for _, name := range []string{"first.example.org", "second.example.org"} {
		c.route("v1", "stop-first", "{host: "+name+", port: 8080}")
		client := c.Client()
		client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{ServerName: name, RootCAs: roots}
		_, err := getWithHost(t.Context(), client, "https://"+host.Address+"/", name)
		must(t, err)
	}

	// A CA that does not respond must not fail the wait.
	c.on(host, 0, "cluster", "set", "--acme-url", "off")
	c.route("v1", "stop-first", "{host: third.example.org, port: 8080}")
	var silent net.Listener
	must(t, c.Within(func() (err error) { silent, err = net.Listen("tcp", lab.Outside+":0"); return err }))
	defer silent.Close()
	c.on(host, 0, "cluster", "set", "--acme-url", "https://"+silent.Addr().String())
	expect(t, "the wait", c.on(host, 0, "status", "shop", "--wait", "--timeout", "1s"), "waiting for the TLS certificate of third.example.org")
}
