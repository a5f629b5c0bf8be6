package api

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestBuildListIsLimitedToTheTokensSource(t *testing.T) {
	server, cluster := newSmall(t, nil)
	server.View = func() View { return busy{cluster} }
	list := askAs(server, cluster.user("ana", swarm.UserViewer, "apps", time.Now().Add(time.Hour)), http.MethodGet, "/v1/builds").Body.String()
	if !strings.Contains(list, `"stack":"shop"`) || strings.Contains(list, "dns") {
		t.Errorf("builds = %s, want only that of shop", list)
	}
}
