package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/util/tunnel"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

const (
	replicaWait  = 30 * time.Second // how long a connection waits while no replica can be reached
	replicaRetry = 500 * time.Millisecond
)

func portForwardCommand(a *cli.App) *cobra.Command {
	var address string
	cmd := &cobra.Command{
		Use:   "port-forward STACK/SERVICE[.SLOT] [LOCAL:]PORT…",
		Short: "Forward local ports to a service",
		Long: "Forward local TCP ports to one replica of a service, on any node, until you press Ctrl-C. The port need\n" +
			"not be published, and may be bound to the container's localhost. The image needs no tools.\n\n" +
			"Write :PORT to use any free local port. When the replica is replaced, its connections close and new ones\n" +
			"go to a running replica.",
		Example: "  gitswarm port-forward shop/db 5432\n  gitswarm port-forward shop/web.2 8080:80 :6060",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			ip, err := netip.ParseAddr(cli.Pick(address == "localhost", "127.0.0.1", address))
			if err != nil {
				return fmt.Errorf("invalid --address %q: use an IP address of this computer", address)
			}
			if !ip.IsLoopback() {
				fmt.Fprintf(a.Stderr, "warning: anyone who can reach this computer can connect to %s\n", args[0])
			}
			return forwardPorts(cmd.Context(), a, args[0], ip, args[1:])
		},
	}
	cmd.Flags().StringVar(&address, "address", "127.0.0.1", "local IP address to listen on")
	return cmd
}

func parsePortPair(text string) (local, remote uint16, err error) {
	left, right, found := strings.Cut(strings.TrimSuffix(text, "/tcp"), ":")
	if !found {
		right = left
	}
	from, err1 := strconv.ParseUint(cmp.Or(left, "0"), 10, 16)
	to, err2 := strconv.ParseUint(right, 10, 16)
	if err1 != nil || err2 != nil || to == 0 {
		return 0, 0, fmt.Errorf("invalid port %q: use PORT, LOCAL:PORT or :PORT, with TCP ports from 1 to 65535", text)
	}
	return uint16(from), uint16(to), nil
}

func forwardPorts(ctx context.Context, a *cli.App, target string, ip netip.Addr, ports []string) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	var forwarders []*portForwarder
	for _, pair := range ports {
		local, remote, err := parsePortPair(pair)
		if err != nil {
			return err
		}
		listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, local)))
		if err != nil {
			return fmt.Errorf("%w; choose another local port with LOCAL:%d, or any free one with :%[2]d", err, remote)
		}
		context.AfterFunc(ctx, func() { listener.Close() })
		f := &portForwarder{app: a, client: client, listener: listener, request: control.PortForwardRequest{Target: target, Port: remote}}
		if err := f.connect(ctx); err != nil {
			return err
		}
		forwarders = append(forwarders, f)
	}
	for _, f := range forwarders {
		fmt.Fprintf(a.Stdout, "forwarding %s to %s:%d\n", f.listener.Addr(), target, f.request.Port)
		group.Go(func() error { return f.serve(ctx, group) })
	}
	return group.Wait()
}

// A portForwarder carries the connections to one local port through a tunnel to one replica. It
// replaces the tunnel when a connection fails, because the replica may be shutting down.
type portForwarder struct {
	app      *cli.App
	client   *cli.Client
	listener *net.TCPListener
	request  control.PortForwardRequest

	mu      sync.Mutex
	current *replicaTunnel // nil if reconnecting failed
}

type replicaTunnel struct {
	*tunnel.Client
	users sync.WaitGroup
}

func (f *portForwarder) serve(ctx context.Context, group *errgroup.Group) error {
	for {
		local, err := f.listener.AcceptTCP()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		group.Go(func() error {
			defer local.Close()
			return f.forward(ctx, local)
		})
	}
}

// forward serves one connection. It returns an error only if later ones would fail too, for example
// because the token was revoked.
func (f *portForwarder) forward(ctx context.Context, local tunnel.Conn) error {
	var failed *replicaTunnel
	for deadline := time.Now().Add(replicaWait); ; {
		t, err := f.acquire(ctx, failed)
		if err == nil {
			err = t.carry(ctx, local)
		}
		_, refused := errors.AsType[tunnel.RefusedError](err)
		switch {
		case err == nil || ctx.Err() != nil:
			return nil
		case t == nil && !mayRecover(err):
			return err
		case refused && failed != nil, errors.Is(err, tunnel.ErrFull), time.Now().After(deadline):
			fmt.Fprintf(f.app.Stderr, "connect to %s:%d: %v\n", f.request.Target, f.request.Port, err)
			return nil
		}
		failed = cmp.Or(t, failed)
		if sleep.For(ctx, replicaRetry) != nil {
			return nil
		}
	}
}

func mayRecover(err error) bool {
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		return failed.Status != http.StatusUnauthorized && failed.Status != http.StatusForbidden && failed.Status != http.StatusNotFound
	}
	return errors.Is(err, cli.ErrUnreachable)
}

// acquire returns a tunnel other than failed. The caller must call its carry method.
func (f *portForwarder) acquire(ctx context.Context, failed *replicaTunnel) (*replicaTunnel, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.current; old != nil && (old == failed || old.Closed()) {
		f.current = nil
		go func() {
			old.users.Wait()
			old.Close()
		}()
	}
	if f.current == nil {
		if err := f.connect(ctx); err != nil {
			return nil, err
		}
	}
	f.current.users.Add(1)
	return f.current, nil
}

func (f *portForwarder) connect(ctx context.Context) error {
	stream, err := openExecStream(ctx, f.client, "/v1/port-forward", f.request, f.app.Stderr)
	if err == nil {
		f.current = &replicaTunnel{Client: tunnel.NewClient(stream, stream)}
	}
	return err
}

// carry relays a connection until it ends. After an error, nothing has been read from local.
func (t *replicaTunnel) carry(ctx context.Context, local tunnel.Conn) error {
	defer t.users.Done()
	dialing, cancel := context.WithTimeout(ctx, replicaWait/2) // the node may have died silently
	defer cancel()
	remote, err := t.Dial(dialing)
	if err == nil {
		tunnel.Join(ctx, local, remote)
	}
	return err
}
