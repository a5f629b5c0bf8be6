package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// DefaultHost is the default address of the local daemon.
const DefaultHost = "unix:///run/gitswarm/gitswarm.sock"

// remoteAPIPort is the default port of the managers' remote API.
const remoteAPIPort = "2380"

// Client returns a client for the daemon selected by the flags, the environment or the current
// context.
func (a *App) Client() (*Client, error) {
	target, err := resolveTarget(a)
	if err != nil {
		return nil, err
	}
	pin := os.Getenv("GITSWARM_CA_PIN")
	if a.Host != "" && pin != "" && strings.HasPrefix(target.Host, "https://") {
		ctx, cancel := context.WithTimeout(context.Background(), 2*dialTimeout)
		defer cancel()
		if target.CA, err = FetchAuthority(ctx, target.Host, pin); err != nil {
			return nil, err
		}
		notePin(a, pin, target.CA)
	}
	if target.Name == "" { // a context's address was resolved when it was added
		target.Host = ResolveHost(context.Background(), target)
	}
	client, err := NewClient(a, target)
	if err != nil {
		return nil, err
	}
	if target.Name != "" {
		client.saved = target
	} else if target.Token == "" && target.CA != "" {
		client.job = &jobToken{audience: audienceFromCA(target.CA)}
	} else if target.Token == "" && client.base.Scheme == "https" {
		if authority := publicAuthority(context.Background(), client.base, nil); authority != "" {
			client.job = &jobToken{audience: audienceFromCA(authority)}
		}
	}
	return client, nil
}

// NewClient returns a client for the daemon that target describes.
func NewClient(a *App, target contexts.Context) (*Client, error) {
	if IsSSH(target.Host) {
		return newSSHClient(a, target.Host)
	}
	path, ok := strings.CutPrefix(target.Host, "unix://")
	if !ok && strings.HasPrefix(target.Host, "/") {
		path, ok = target.Host, true
	}
	if ok && path != "" {
		return newSocketClient(a, path), nil
	}
	base, err := parseRemoteURL(target.Host)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}}
	if target.CA != "" {
		if config, err = identity.Pinned([]byte(target.CA), "http/1.1"); err != nil {
			return nil, fmt.Errorf("load CA certificate for %s: %w", target.Host, err)
		}
	}
	return &Client{app: a, host: base.String(), base: base, token: target.Token, http: &http.Client{Transport: newTLSTransport(config)}}, nil
}

func newSocketClient(a *App, path string) *Client {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if a.Dial != nil {
				return a.Dial(ctx)
			}
			dialer := net.Dialer{Timeout: dialTimeout}
			return dialer.DialContext(ctx, "unix", path)
		},
		DisableCompression: true,
	}
	return &Client{app: a, host: "unix://" + path, base: &url.URL{Scheme: "http", Host: "gitswarm"}, http: &http.Client{Transport: transport}}
}

// startTimeout is how long AwaitStart waits for the daemon's socket.
const startTimeout = 10 * time.Second

// AwaitStart waits for the local daemon to accept connections, because `systemctl start` and
// package installation return before it does. A timeout is not reported; the next request fails
// instead.
func (c *Client) AwaitStart(ctx context.Context) {
	path, local := strings.CutPrefix(c.host, "unix://")
	if !local {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if err == nil {
			conn.Close()
		}
		absent := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
		if !absent || sleep.For(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

func newTLSTransport(config *tls.Config) *http.Transport {
	return &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		Proxy:               http.ProxyFromEnvironment,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: dialTimeout,
		DisableCompression:  true,
	}
}

// parseRemoteURL parses an address of the form "https://m1.example.com[:2380]".
func parseRemoteURL(host string) (*url.URL, error) {
	base, err := url.Parse(host)
	if err != nil || base.Scheme != "https" || base.Hostname() == "" || strings.Trim(base.Path, "/") != "" || base.User != nil {
		return nil, fmt.Errorf("invalid host %q: use unix:///path/to/gitswarm.sock, ssh://USER@HOST or https://HOST:%s", host, remoteAPIPort)
	}
	if base.Port() == "" {
		base.Host = net.JoinHostPort(base.Hostname(), remoteAPIPort)
	}
	return &url.URL{Scheme: base.Scheme, Host: base.Host}, nil
}

// Host returns the daemon's address for display.
func (c *Client) Host() string { return c.host }

// RemoteAPIHost returns the host:port of the cluster's remote API. Over a Unix socket the host is
// unknown, and the placeholder MANAGER is used.
func (c *Client) RemoteAPIHost() string {
	if c.base.Scheme == "https" {
		return c.base.Host
	}
	return "MANAGER:" + remoteAPIPort
}

// resolveTarget selects the daemon to connect to: --host or GITSWARM_HOST if set, then a context,
// then the local daemon.
func resolveTarget(a *App) (contexts.Context, error) {
	if a.Host != "" {
		return contexts.Context{Host: a.Host, Token: os.Getenv("GITSWARM_TOKEN")}, nil
	}
	known, err := contexts.Read()
	if err != nil {
		return contexts.Context{}, err
	}
	name := cmp.Or(a.Context, known.Current)
	if name == "" && runtime.GOOS != "linux" {
		return contexts.Context{}, errors.New("no cluster is selected: run `gitswarm context add prod ssh://USER@HOST`, then `gitswarm context use prod`")
	}
	if name == "" {
		return contexts.Context{Host: DefaultHost}, nil
	}
	return known.Find(name)
}

// LocalSocket returns the path of the daemon's socket, if the selected cluster is reached through one on
// this host. It does not connect.
func (a *App) LocalSocket() (string, bool) {
	target, err := resolveTarget(a)
	path := strings.TrimPrefix(target.Host, "unix://")
	return path, err == nil && strings.HasPrefix(path, "/")
}
