package daemon

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/gitswarm/gitswarm/nodeagent/router"
)

// synctest fails the test with a deadlock if the scrape waits for the router.
func TestAHungRouterDoesNotBlockAScrape(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		killed := make(chan struct{})
		defer close(killed)
		m := meters{daemon: &daemon{config: Config{Log: slog.New(slog.DiscardHandler)}}}
		m.collectRoutes(nil, func() ([]router.RouteMetrics, error) {
			<-killed
			return nil, nil
		})
	})
}
