//go:build browser

package browser

import (
	"context"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// balancer is a TCP load balancer in front of the managers. It uses one manager until a dial fails,
// then moves to the next.
type balancer struct {
	net.Listener
	cluster *lab.Cluster
	current atomic.Int64 // index into cluster.Hosts
}

func (b *balancer) serve() {
	for {
		client, err := b.Accept()
		if err != nil {
			return
		}
		go b.forward(client)
	}
}

func (b *balancer) forward(client net.Conn) {
	defer client.Close()
	for range b.cluster.Hosts {
		index := b.current.Load()
		var manager net.Conn
		err := b.cluster.Within(func() (err error) {
			manager, err = net.DialTimeout("tcp", net.JoinHostPort(b.cluster.Hosts[index].Address, "2380"), time.Second)
			return err
		})
		if err != nil {
			b.current.CompareAndSwap(index, (index+1)%int64(len(b.cluster.Hosts)))
			continue
		}
		defer manager.Close()
		go func() { _, _ = io.Copy(manager, client); manager.Close() }()
		_, _ = io.Copy(client, manager) // returns when either side closes
		return
	}
}

func (b *balancer) host() *lab.Host { return b.cluster.Hosts[b.current.Load()] }

// startCluster starts a cluster whose managers serve the user API. They are its first hosts.
func startCluster(t *testing.T, managers, workers int) *lab.Cluster {
	privileges.Require(t, privileges.Containers)
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // lives until the process exits
	l, err := lab.New(ctx, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	l.WipeWhen(ctx)
	cleanup := func(closeFn func() error) {
		t.Cleanup(func() {
			if err := closeFn(); err != nil {
				t.Error(err)
			}
		})
	}
	cleanup(l.Close)
	c, err := l.NewCluster(managers + workers)
	if err != nil {
		t.Fatal(err)
	}
	cleanup(c.Close)
	for _, h := range c.Hosts {
		if err := h.StartDaemon(t.Context(), "--api-listen", "0.0.0.0:2380"); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Form(managers, lab.Typed(t.Context())); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestSessionSurvivesManagerFailover uses a real cluster. It kills the daemon of the manager that
// serves the UI. It then powers off the next manager, which leaves the browser's connections
// half-open.
func TestSessionSurvivesManagerFailover(t *testing.T) {
	c := startCluster(t, 3, 0)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	b := &balancer{Listener: listener, cluster: c}
	go b.serve()
	token, exit := c.Hosts[0].Run(t.Context(), "token", "user", "ana", "--role", "viewer", "-q")
	if exit != 0 {
		t.Fatal(token)
	}

	v := &visitor{T: t}
	v.open("https://" + listener.Addr().String())
	v.do(chromedp.WaitVisible("#token"), chromedp.SetValue("#token", strings.TrimSpace(token)))
	v.click("Log in")
	v.waitText("Nodes")
	waitForDown := func(down int) time.Duration {
		start := time.Now()
		v.wait(time.Minute, `document.querySelectorAll(".machine").length === 3 && document.querySelectorAll(".machine.down").length === `+string(rune('0'+down))+
			` && document.querySelector(".connection").innerText.startsWith("Live")`)
		return time.Since(start).Round(100 * time.Millisecond)
	}
	waitForDown(0)

	first := b.host()
	first.Kill()
	t.Logf("killed the daemon on %s: UI recovered after %s", first.Name, waitForDown(1))
	if b.host() == first {
		t.Error("UI is still connected to the same manager")
	}
	if err := first.StartDaemon(t.Context(), "--api-listen", "0.0.0.0:2380"); err != nil {
		t.Fatal(err)
	}
	waitForDown(0)

	second := b.host()
	if err := second.Crash(); err != nil {
		t.Fatal(err)
	}
	t.Logf("powered off %s: UI recovered after %s", second.Name, waitForDown(1))
}
