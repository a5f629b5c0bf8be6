// Command benchrouter benchmarks gitswarm's HTTP router against Traefik, Caddy and nginx as plain
// reverse proxies, and prints a Markdown table. The proxies are measured alternately in a single
// run, over loopback. The proxy under test has a dedicated core; the clients and the upstream share
// the rest.
//
// The results are not checked against any threshold. The benchmark requires two cores, and traefik,
// caddy and nginx in PATH. It cleans up after itself.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/router"
)

// options holds the command-line flags.
type options struct {
	rounds   int
	duration time.Duration
	clients  int
	streams  int
	only     string
	others   string
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == routerArgument {
		if err := router.Run(); err != nil {
			fmt.Fprintln(os.Stderr, "router:", err)
			os.Exit(1)
		}
		return
	}
	var o options
	flag.IntVar(&o.rounds, "rounds", 9, "number of measurements per proxy")
	flag.DurationVar(&o.duration, "turn", 500*time.Millisecond, "duration of each measurement")
	flag.IntVar(&o.clients, "clients", 32, "number of concurrent requests")
	flag.IntVar(&o.streams, "streams", 8, "number of concurrent requests per HTTP/2 connection")
	flag.StringVar(&o.only, "only", "", "run only the workloads whose name contains this, such as \"gRPC\" or \"TLS, 1 MB\"")
	flag.StringVar(&o.others, "beside", "1000-routes,traefik,caddy,nginx", "comma-separated proxies to compare with")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "benchrouter:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	if min(o.rounds, o.clients, o.streams) < 1 {
		return errors.New("-rounds, -clients and -streams must be at least 1")
	}
	if len(kinds(o.only)) == 0 {
		return fmt.Errorf("no workload matches %q; the workloads are %q", o.only, kinds(""))
	}
	dir, err := os.MkdirTemp("", "benchrouter-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.Chmod(dir, 0o755); err != nil { // nginx workers run as another user
		return err
	}
	debug.SetGCPercent(1000) // the clients may have only one core and must still saturate the proxy
	cores, err := reserveCore()
	if err != nil {
		return err
	}
	s := &stage{dir: dir, cores: cores}
	defer func() { err = errors.Join(err, s.stopAll()) }()
	if err := s.startAll(ctx, strings.Fields(strings.ReplaceAll(o.others, ",", " "))); err != nil {
		return err
	}
	results, err := s.measure(ctx, o)
	if err != nil {
		return err
	}
	report(os.Stdout, o, s.proxies, results)
	return nil
}
