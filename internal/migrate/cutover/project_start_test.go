package cutover

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// TestBrokenHealthCheckDoesNotBlockRestart checks that a container that was running before is
// restarted even if its dependency is unhealthy.
func TestBrokenHealthCheckDoesNotBlockRestart(t *testing.T) {
	for name, health := range map[string]struct{ before, now container.HealthStatus }{
		"broken before the migration": {container.Unhealthy, container.Starting},
		"broken since the migration":  {container.Healthy, container.Unhealthy},
	} {
		t.Run(name, func(t *testing.T) {
			all := []container.InspectResponse{composeContainer("db"), composeContainer("web")}
			all[1].Config.Labels[labelDependsOn] = "db:service_healthy:false"
			all[0].State.Health = &container.Health{Status: health.before}
			before := unmetConditions(all)
			all[0].State.Health = &container.Health{Status: health.now}

			var started []string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				dir, action := path.Split(r.URL.Path)
				idx := slices.IndexFunc(all, func(c container.InspectResponse) bool {
					return path.Base(dir) == c.ID || path.Base(dir) == nameOf(c)
				})
				if action == "start" {
					started = append(started, path.Base(dir))
					w.WriteHeader(http.StatusNoContent)
					return
				}
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(all[idx])
			}))
			defer server.Close()
			engine, err := client.New(client.WithHost("tcp://"+server.Listener.Addr().String()), client.WithAPIVersion("1.44"))
			if err != nil {
				t.Fatal(err)
			}
			defer engine.Close()

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			e := &projectEngine{Client: engine, record: &record{Project: &project{Unmet: before}}}
			err = e.start(ctx, map[string]uint64{"shop-db-1": 1, "shop-web-1": 1})
			if got := strings.Join(started, " "); err != nil || got != "db web" {
				t.Errorf("started %q, want \"db web\" (err: %v)", got, err)
			}
		})
	}
}
