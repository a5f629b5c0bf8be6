// Command serve serves the web UI with a fake cluster, for UI development. Run it with "go run
// ./test/browser/serve". It listens on loopback only.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/manager/page"
)

func main() {
	crowd := flag.Bool("crowd", false, "simulate 200 stacks with 5,000 tasks")
	incident := flag.Bool("incident", false, "simulate a dead node that had a volume")
	port := flag.Int("port", 0, "port to listen on at 127.0.0.1")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	cluster := fakecluster.Example(ctx)
	if *crowd {
		cluster = fakecluster.Large(40, 200, 5000)
	} else if *incident {
		cluster = fakecluster.Incident(ctx)
	}
	go func() {
		for version := 2; ctx.Err() == nil; version++ {
			cluster.Push(ctx, "shop", fakecluster.Commit{ID: fmt.Sprintf("b%06x", version*7919), Author: "Ana", Subject: "faster search", Services: []fakecluster.Service{
				{Name: "web", Image: fmt.Sprintf("registry.example.org/shop/web:4.%d", version), Replicas: 5}, {Name: "worker", Image: "registry.example.org/shop/worker:4.1", Replicas: 3}, {Name: "db", Image: "postgres:17", Replicas: 1},
			}})
			time.Sleep(5 * time.Second)
		}
	}()

	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", *port))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	link := page.NewLink(cluster.Server(slog.Default()).Handler())
	fmt.Printf("http://%s%s\n", listener.Addr(), link.Path())
	server := &http.Server{Handler: link, ReadHeaderTimeout: time.Second}
	go func() { <-ctx.Done(); server.Close() }()
	_ = server.Serve(listener) // returns when ctx is canceled
}
