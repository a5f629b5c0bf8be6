package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	writeInterval  = 50 * time.Millisecond
	requestTimeout = time.Second
)

// row is a write that the application has acknowledged.
type row struct {
	name               string
	sent, acknowledged time.Time
}

// visitor is an HTTPS client outside the cluster.
type visitor struct {
	cluster *lab.Cluster
	tls     *tls.Config
}

// write asks the application on a host to insert a row, and returns the certificate that the host
// served.
func (v visitor) write(ctx context.Context, h *lab.Host, name string) (certificate []byte, err error) {
	client := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{
		TLSClientConfig: v.tls, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return v.cluster.Dial(ctx, network, net.JoinHostPort(h.Address, "443"))
		},
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+domain+"/"+name, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("write %s through %s: %s", name, h.Name, response.Status)
	}
	return response.TLS.PeerCertificates[0].Raw, nil
}

// load writes rows one after another. After a failure it tries the next host, as a client of a DNS
// name with several addresses does.
type load struct {
	stop func()

	mu   sync.Mutex
	rows []row
}

func startLoad(ctx context.Context, v visitor, hosts []*lab.Host) *load {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	l := &load{stop: func() { cancel(); running.Wait() }}
	running.Go(func() {
		for n, host := 0, 0; sleep.For(ctx, writeInterval) == nil; n++ {
			next := row{name: "guest" + strconv.Itoa(n), sent: time.Now()}
			if _, err := v.write(ctx, hosts[host%len(hosts)], next.name); err != nil {
				host++
				continue
			}
			next.acknowledged = time.Now()
			l.mu.Lock()
			l.rows = append(l.rows, next)
			l.mu.Unlock()
		}
	})
	return l
}

// acknowledged returns the acknowledged rows, oldest first.
func (l *load) acknowledged() []row {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.rows)
}

// sentAfter returns the acknowledged rows whose requests began after the given time.
func (l *load) sentAfter(t time.Time) []row {
	return slices.DeleteFunc(l.acknowledged(), func(r row) bool { return !r.sent.After(t) })
}
