package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	probeInterval = 5 * time.Second
	probeTimeout  = 5 * time.Second
)

// do sends a request, and warns if the daemon hangs. There is no timeout, because some requests, such
// as a backup, can take hours, and because a daemon that resumes still executes the request.
func (c *Client) do(request *http.Request) (*http.Response, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(request.Context())
	defer cancel()

	connected := make(chan struct{}) // until then, ssh may be prompting for a password
	gotConn := sync.OnceFunc(func() { close(connected) })
	authorization := request.Header.Values("Authorization")
	watcher.Go(func() {
		select {
		case <-connected:
			c.warnIfHung(ctx, authorization)
		case <-ctx.Done():
		}
	})
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { gotConn() }}
	return c.http.Do(request.WithContext(httptrace.WithClientTrace(request.Context(), trace)))
}

// warnIfHung probes the daemon until ctx ends or a probe times out. A client warns only once.
func (c *Client) warnIfHung(ctx context.Context, authorization []string) {
	for !c.hung.Load() && sleep.For(ctx, probeInterval) == nil {
		err := c.probe(ctx, authorization)
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && !c.hung.Swap(true) {
			fmt.Fprintf(c.app.Stderr, "%s the daemon at %s is not responding; still waiting → on its host, run `journalctl -u gitswarm`\n",
				c.app.Paint.Yellow("warning:"), c.host)
		}
	}
}

// probe sends a request that a working daemon responds to immediately.
func (c *Client) probe(ctx context.Context, authorization []string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base.JoinPath("/v1/version").String(), nil)
	if err != nil {
		return err
	}
	request.Header["Authorization"] = authorization
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}
