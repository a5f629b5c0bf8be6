package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/internal/cli/internal/sshconn"
)

// sshDialers maps an address to its *sshconn.Dialer. Many commands create several clients, which
// must share one login.
var sshDialers sync.Map

// IsSSH reports whether host is an ssh:// address.
func IsSSH(host string) bool { return strings.HasPrefix(strings.ToLower(host), "ssh://") }

func newSSHClient(a *App, host string) (*Client, error) {
	address, err := sshconn.Parse(host)
	if err != nil {
		return nil, err
	}
	dialer := &sshconn.Dialer{Address: address}
	if IsTerminal(a.Stderr) {
		dialer.Notices = Raw(a.Stderr)
	}
	shared, _ := sshDialers.LoadOrStore(address, dialer)
	transport := &http.Transport{
		DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return shared.(*sshconn.Dialer).Dial(ctx) },
		DisableCompression: true,
	}
	return &Client{app: a, host: host, base: &url.URL{Scheme: "http", Host: "gitswarm"}, http: &http.Client{Transport: transport}}, nil
}

// sshFailure wraps ErrUnreachable, which makes commands retry, only if a retry can help.
func (c *Client) sshFailure(err error) error {
	if failed, ok := errors.AsType[*sshconn.Error](err); ok {
		if err = failed; !failed.Temporary {
			return fmt.Errorf("connect to %s: %w", c.host, err)
		}
	}
	return fmt.Errorf("connect to %s: %w: %w", c.host, ErrUnreachable, err)
}
