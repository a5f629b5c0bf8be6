package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/testutil/acme"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// Addresses of the ACME CA and the DNS server.
const (
	caAddress  = lab.Outside + ":14000"
	dnsAddress = lab.Outside + ":53"
)

// external holds the services that a real cluster would reach over the Internet.
type external struct {
	dns   *acme.DNSServer
	ca    *acme.Authority
	dir   string
	roots *x509.CertPool // trusted by the clients
}

// start starts the ACME CA and a DNS server that resolves every name to all nodes.
func (o *external) start(ctx context.Context, c *lab.Cluster) error {
	program, err := acme.Build(ctx, c.Hosts[0].Dir)
	if err != nil {
		return err
	}
	o.dir = filepath.Join(c.Hosts[0].Dir, "outside")
	if err := os.Mkdir(o.dir, 0o700); err != nil {
		return err
	}
	var addresses []string
	for _, h := range c.Hosts {
		addresses = append(addresses, h.Address)
	}
	err = c.Within(func() (err error) {
		o.dns, err = acme.ServeAt(dnsAddress, addresses...)
		return err
	})
	if err != nil {
		return fmt.Errorf("start the DNS server: %w", err)
	}
	o.dns.SetAddresses("ns.example.org", lab.Outside)
	o.ca, err = acme.Start(ctx, acme.Config{
		Program: program, Dir: o.dir, Address: caAddress, HTTPPort: 80, DNSServer: dnsAddress, Within: c.Within,
	})
	if err != nil {
		return err
	}
	root, err := o.ca.Root(ctx)
	o.roots = x509.NewCertPool()
	o.roots.AppendCertsFromPEM(root)
	return errors.Join(err, o.write("root.pem", o.ca.Roots), o.write("resolv.conf", []byte("nameserver "+lab.Outside+"\n")),
		o.write("dns.key", []byte(fmt.Sprintf("key %q { algorithm hmac-sha256; secret %q; };\n", acme.UpdateKey, acme.UpdateSecret))))
}

// tlsConfig returns a client configuration that trusts the test CA.
func (o *external) tlsConfig() *tls.Config { return &tls.Config{RootCAs: o.roots} }

func (o *external) file(name string) string { return filepath.Join(o.dir, name) }

func (o *external) write(name string, text []byte) error {
	return os.WriteFile(o.file(name), text, 0o644)
}

// useDNS points h's resolver at the test DNS server.
func (o *external) useDNS(ctx context.Context, h *lab.Host) error {
	_, err := h.Exec(ctx, "mount", "--no-mtab", "--bind", o.file("resolv.conf"), "/etc/resolv.conf")
	return err
}

func (o *external) close() error {
	var errs []error
	if o.ca != nil {
		errs = append(errs, o.ca.Close())
	}
	if o.dns != nil {
		errs = append(errs, o.dns.Close())
	}
	return errors.Join(errs...)
}
