//go:build applications

package applications

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// Each client has an address of its own, because the proxy discounts what a single one causes.
const (
	visitors = 4
	scanner  = visitors // the number of the last client
)

func clientAddress(client int) netip.Addr {
	address := netip.MustParseAddr(lab.Outside).As4()
	address[3] = byte(100 + client)
	return netip.AddrFrom4(address)
}

func (c *cluster) addClientAddresses(ctx context.Context) error {
	return c.Within(func() error {
		for client := range scanner + 1 {
			add := exec.CommandContext(ctx, "ip", "addr", "add", clientAddress(client).String()+"/24", "dev", "br0")
			if output, err := add.CombinedOutput(); err != nil {
				return fmt.Errorf("add a client's address: %w: %s", err, output)
			}
		}
		return nil
	})
}

// browser returns a client that reaches the node under every name, and follows redirects.
func (c *cluster) browser(client int) *http.Client {
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(clientAddress(client), 0))}
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		_, port, _ := net.SplitHostPort(address)
		err = c.Within(func() error {
			conn, err = dialer.DialContext(ctx, network, net.JoinHostPort(c.node.Address, port))
			return err
		})
		return conn, err
	}
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// get returns status 0 and the error's text if there is no response.
func (s *site) get(ctx context.Context, client int, path string) (status int, body string) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.domain()+path, nil)
	if err != nil {
		return 0, err.Error()
	}
	browser := s.browser(client)
	browser.Timeout = cmp.Or(s.requestTimeout, browser.Timeout)
	response, err := browser.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// keepRequesting sends one request per interval until the test ends. The result counts them by status.
func (s *site) keepRequesting(t *testing.T, interval time.Duration, next func(n int) (client int, path string)) func() map[int]int {
	var mu sync.Mutex
	var running sync.WaitGroup
	statuses := map[int]int{}
	running.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for n := 0; t.Context().Err() == nil; n++ {
			client, path := next(n)
			status, body := s.get(t.Context(), client, path)
			if status == 0 && t.Context().Err() == nil {
				t.Logf("no response at %s: %s", time.Now().Format(time.StampMilli), body)
			}
			mu.Lock()
			statuses[status]++
			mu.Unlock()
			<-tick.C
		}
	})
	t.Cleanup(running.Wait)
	return func() map[int]int {
		mu.Lock()
		defer mu.Unlock()
		return maps.Clone(statuses)
	}
}

// visit starts the light traffic of a small site.
func (s *site) visit(t *testing.T) func() map[int]int {
	return s.keepRequesting(t, time.Second, func(n int) (int, string) { return n % visitors, s.app.pages[n%len(s.app.pages)] })
}

// scan starts a client that requests missing files and, every other time, a URL that always fails.
func (s *site) scan(t *testing.T) func() map[int]int {
	return s.keepRequesting(t, 200*time.Millisecond, func(n int) (int, string) {
		if n%2 == 0 && s.app.brokenURL != "" {
			return scanner, s.app.brokenURL
		}
		return scanner, fmt.Sprintf("/assets/backup-%d.zip", n)
	})
}
