package e2e

import (
	"maps"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestWriterWithFailoverStopsWithoutItsDaemonAndReturnsWithIt(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": `services:
  db:
    image: REGISTRY/app:v1
    hostname: db
    restart: "no"
    volumes: ["data:/data"]
    x-gitswarm: {standby: {interval: 1m}, failover: {max_data_loss: 5m}}
    ` + instant + `
  web: {image: "REGISTRY/app:v1", hostname: web, ` + instant + `}
volumes: {data: {}}
`})
	runs := func(hostname string) bool {
		found, err := lab.Processes("/app", w.Dir)
		must(t, err)
		for _, p := range found {
			if p.First && p.Hostname == hostname {
				return true
			}
		}
		return false
	}
	w.until("both services run", func() bool { return runs("db") && runs("web") })
	w.in("shop/db", "write", "/data/note", "kept")
	before := w.healthy("shop/db")

	w.kill()
	w.until("db is killed", func() bool { return !runs("db") })
	if !runs("web") {
		t.Error("web stopped with the daemon, although it has no failover")
	}

	_, err := w.StartDaemon(t.Context())
	must(t, err)
	w.until("the same task runs again", func() bool {
		_, exit := w.Run(t.Context(), "exec", "shop/db", "--", "/app", "cat", "/data/note")
		return exit == 0 && maps.Equal(w.healthy("shop/db"), before)
	})
}
