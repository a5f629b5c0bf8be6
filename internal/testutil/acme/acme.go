// Package acme runs Pebble, an ACME CA for tests, and a DNS server that it uses to resolve names.
// Neither contacts any other machine.
package acme

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Build builds Pebble in an existing directory and returns the path of the binary.
func Build(ctx context.Context, dir string) (program string, err error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/gitswarm/gitswarm").Output()
	if err != nil {
		return "", fmt.Errorf("find the project: %w", err)
	}
	module := filepath.Join(strings.TrimSpace(string(root)), "internal", "testutil", "acme", "pebble")
	// `go tool` would ignore the build flags in GOFLAGS, and compile the standard library again.
	build := exec.CommandContext(ctx, "go", "-C", module, "build", "-ldflags=-s -w", "-o", dir, "tool")
	if output, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build Pebble: %w: %s", err, output)
	}
	return filepath.Join(dir, "pebble"), nil
}

const certLifetime = 90 * 24 * time.Hour

// Config configures an Authority.
type Config struct {
	Program   string   // required: path returned by Build
	Dir       string   // required: directory for Pebble's files
	Address   string   // required: IPv4 host:port of the ACME directory; port 0 selects a free port
	HTTPPort  int      // required: port for HTTP-01 validation
	DNSServer string   // required: host:port of the DNS server
	Blocked   []string // optional: domains to reject orders for; Pebble fails if a parent of one of them is ordered

	// EABKeys holds base64url HMAC keys by key ID. If it is set, accounts need an external account binding.
	EABKeys map[string]string

	// Within, if set, wraps every call that opens a socket or starts a process, so that it can run
	// in another network namespace.
	Within func(func() error) error
}

// Authority is a running Pebble instance.
type Authority struct {
	Directory string // ACME directory URL
	Roots     []byte // PEM root of the directory's TLS certificate

	command    *exec.Cmd
	exited     chan struct{}
	output     bytes.Buffer // complete once exited is closed
	management string
	within     func(func() error) error
}

// Start starts Pebble and waits until it responds. It runs until Close is called.
func Start(ctx context.Context, c Config) (*Authority, error) {
	a := &Authority{within: c.Within, exited: make(chan struct{})}
	if a.within == nil {
		a.within = func(fn func() error) error { return fn() }
	}
	certificate, key, err := selfSignedCert(c.Address)
	if err != nil {
		return nil, fmt.Errorf("start Pebble: %w", err)
	}
	a.Roots = certificate
	host, _, _ := net.SplitHostPort(c.Address)
	a.management = net.JoinHostPort(host, "0")
	for _, address := range []*string{&c.Address, &a.management} {
		var release func()
		err := a.within(func() (err error) {
			*address, release, err = Reserve(*address)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("start Pebble: %w", err)
		}
		defer release()
	}
	a.Directory = "https://" + c.Address + "/dir"
	certificateFile, keyFile, configFile := filepath.Join(c.Dir, "pebble.crt"), filepath.Join(c.Dir, "pebble.key"), filepath.Join(c.Dir, "pebble.json")
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": c.Address, "managementListenAddress": a.management, "certificate": certificateFile, "privateKey": keyFile,
		"httpPort": c.HTTPPort, "tlsPort": 1, "retryAfter": map[string]int{"authz": 1, "order": 1}, "keyAlgorithm": "ecdsa", "domainBlocklist": c.Blocked,
		"externalAccountBindingRequired": len(c.EABKeys) > 0, "externalAccountMACKeys": c.EABKeys,
		"profiles": map[string]any{"default": map[string]any{"description": "the only one", "validityPeriod": int(certLifetime / time.Second)}},
	}})
	if err := errors.Join(err, os.WriteFile(certificateFile, certificate, 0o600), os.WriteFile(keyFile, key, 0o600), os.WriteFile(configFile, config, 0o600)); err != nil {
		return nil, fmt.Errorf("start Pebble: %w", err)
	}
	a.command = exec.Command(c.Program, "-config", configFile, "-dnsserver", c.DNSServer)
	a.command.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1")
	a.command.Stdout, a.command.Stderr = &a.output, &a.output
	a.command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL} // Ctrl-C goes to the parent only
	if err := a.within(a.command.Start); err != nil {
		return nil, fmt.Errorf("start Pebble: %w", err)
	}
	go func() {
		_ = a.command.Wait() // get reports an early exit
		close(a.exited)
	}()
	_, err = a.get(ctx, a.Directory)
	if err == nil {
		_, err = a.Root(ctx) // both ports must be in use before their reservations end
	}
	if err != nil {
		_ = a.Close() // it may have exited
		return nil, fmt.Errorf("start Pebble: %w\n%s", err, &a.output)
	}
	return a, nil
}

// Reserve binds a TCP socket to an IPv4 host:port without listening, and returns its address. Until
// release is called, the kernel gives the port to no other socket that asks for a free one. A server
// that names the port can still listen on it; connections are refused until one does.
func Reserve(address string) (reserved string, release func(), err error) {
	want, err := netip.ParseAddrPort(address)
	if err != nil || !want.Addr().Is4() {
		return "", nil, fmt.Errorf("reserve %s: not an IPv4 address and port", address)
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, fmt.Errorf("reserve %s: %w", address, err)
	}
	release = func() { _ = syscall.Close(fd) } // nothing was written
	err = errors.Join(
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
		syscall.Bind(fd, &syscall.SockaddrInet4{Addr: want.Addr().As4(), Port: int(want.Port())}),
	)
	name, nameErr := syscall.Getsockname(fd)
	bound, ok := name.(*syscall.SockaddrInet4)
	if err = errors.Join(err, nameErr); err != nil || !ok {
		release()
		return "", nil, fmt.Errorf("reserve %s: %w", address, err)
	}
	return net.JoinHostPort(want.Addr().String(), strconv.Itoa(bound.Port)), release, nil
}

// Root returns the PEM root of the certificates that the CA issues.
func (a *Authority) Root(ctx context.Context) ([]byte, error) {
	return a.get(ctx, "https://"+a.management+"/roots/0")
}

// get fetches url, retrying until Pebble responds or exits.
func (a *Authority) get(ctx context.Context, url string) ([]byte, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(a.Roots)
	transport := &http.Transport{DialContext: a.dial, TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		response, err := transport.RoundTrip(request)
		if err == nil {
			defer response.Body.Close()
			return io.ReadAll(response.Body)
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(err, ctx.Err())
		case <-a.exited:
			return nil, errors.Join(err, errors.New(a.command.ProcessState.String()))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (a *Authority) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = a.within(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Close stops Pebble.
func (a *Authority) Close() error {
	err := a.command.Process.Kill()
	<-a.exited
	return err
}

// selfSignedCert returns a self-signed CA certificate for the IP of address, and its key.
func selfSignedCert(address string) (certificate, key []byte, err error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: now.Add(-time.Hour), NotAfter: now.Add(24 * time.Hour), IPAddresses: []net.IP{net.ParseIP(host)},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), err
}
