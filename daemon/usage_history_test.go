package daemon

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/nodeagent/router"
)

func TestUsageFilesHaveTheBucketsOfTheReverseProxy(t *testing.T) {
	if !slices.Equal(router.Bounds(), usage.Bounds[:]) {
		t.Errorf("the proxy counts durations up to %v, but usage files hold %v", router.Bounds(), usage.Bounds)
	}
}
