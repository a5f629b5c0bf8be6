package up

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

func TestContainersAreSyncedBeforeTheyAreHealthyAndAfterAnEarlyExit(t *testing.T) {
	started := new(time.Now())
	var got []string
	for _, task := range syncTargets([]status.Task{
		{ID: "replaced", Service: "shop/web", State: "stopped", Started: started},
		{ID: "serving", Service: "shop/web", State: "healthy", Started: started},
		{ID: "crashed before", Service: "shop/worker", State: "failed", Started: started},
		{ID: "unhealthy yet", Service: "shop/web", State: "starting", Started: started},
		{ID: "crashed", Service: "shop/worker", State: "failed", Exit: new(1)},
		{ID: "waiting to restart", Service: "shop/worker", State: "prepared"},
	}) {
		got = append(got, task.ID)
	}
	if want := []string{"crashed", "unhealthy yet", "serving"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
