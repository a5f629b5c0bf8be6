package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// visitEvery and visitPatience are those of a visitor: how long between two
// requests, and for one answer.
const (
	visitEvery    = 10 * time.Millisecond
	visitPatience = 5 * time.Second
)

// Visits count what a visitor sees who knows the addresses of all hosts, begins
// with another one each time, and tries the next when one refuses to connect.
type Visits struct {
	client *http.Client
	urls   []string
	cancel context.CancelFunc
	gone   sync.WaitGroup

	mu               sync.Mutex
	answered, failed int
	first            error
}

// Client asks the hosts from a machine that is none of them.
func (c *Cluster) Client() *http.Client { return client(c.wires.dial) }

// Client asks this machine.
func (l *Lab) Client() *http.Client { return client(nil) }

// client opens a new connection for each request, as a new visitor does.
func client(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Client {
	return &http.Client{Timeout: visitPatience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// Get returns what a URL answers, without the space around it. An answer other
// than 200 is an error.
func Get(ctx context.Context, client *http.Client, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	answer, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 1<<16))
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s returned %s: %s", url, answer.Status, text)
	}
	return strings.TrimSpace(string(text)), err
}

// Visit begins to ask a published port of the hosts, until Leave or until ctx
// ends.
func (c *Cluster) Visit(ctx context.Context, port int) *Visits {
	var urls []string
	for _, h := range c.Hosts {
		urls = append(urls, "http://"+net.JoinHostPort(h.Address, strconv.Itoa(port))+"/")
	}
	return visit(ctx, c.Client(), urls, visitEvery)
}

// Visit begins to ask a published port of this machine, as Cluster.Visit does.
func (l *Lab) Visit(ctx context.Context, port int) *Visits {
	return visit(ctx, l.Client(), []string{fmt.Sprintf("http://127.0.0.1:%d/", port)}, cmp.Or(l.VisitInterval, visitEvery))
}

func visit(ctx context.Context, client *http.Client, urls []string, interval time.Duration) *Visits {
	v := &Visits{client: client, urls: urls}
	ctx, v.cancel = context.WithCancel(ctx)
	v.gone.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for turn := 0; ; turn++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				v.count(v.ask(turn))
			}
		}
	})
	return v
}

// ask is one request; no context ends it halfway.
func (v *Visits) ask(turn int) (err error) {
	for i := range v.urls {
		if _, err = Get(context.Background(), v.client, v.urls[(turn+i)%len(v.urls)]); !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
	}
	return err
}

func (v *Visits) count(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err == nil {
		v.answered++
		return
	}
	if v.failed++; v.first == nil {
		v.first = fmt.Errorf("at %s: %w", time.Now().UTC().Format(time.StampMilli), err)
	}
}

// Tally returns the counts since it was last asked, and the first failure of
// those.
func (v *Visits) Tally() (answered, failed int, first error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	answered, failed, first = v.answered, v.failed, v.first
	v.answered, v.failed, v.first = 0, 0, nil
	return answered, failed, first
}

// Leave ends the visits and returns the last tally.
func (v *Visits) Leave() (answered, failed int, first error) {
	v.cancel()
	v.gone.Wait()
	return v.Tally()
}
