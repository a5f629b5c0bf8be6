package consul

import (
	"flag"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/released"
)

var update = flag.Bool("update", false, "add the routes to api/consul.txt; run once per release")

// TestReleasedRoutesStay checks that Consul clients keep working with later releases.
func TestReleasedRoutesStay(t *testing.T) {
	var lines []string
	for _, route := range routes {
		lines = append(lines, route.method+" "+route.path)
	}
	released.Check(t, "consul.txt", lines, nil, *update)
}
