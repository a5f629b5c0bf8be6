package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestStopForwardAndCopyCheckScopeAndInput(t *testing.T) {
	server, cluster := newSmall(t, nil)
	token := cluster.user("ana", swarm.UserOperator, "apps", time.Now().Add(time.Hour))
	const hidden = `stack \"dns\" not found` // it belongs to another source
	for _, c := range []struct{ path, body, want string }{
		{"/v1/stacks/dns/stop", `{}`, hidden},
		{"/v1/stacks/dns/start", `{}`, hidden},
		{"/v1/stacks/shop/start", `{}`, "shop is not stopped"},
		{"/v1/port-forward", `{"target":"dns/web","port":53}`, hidden},
		{"/v1/port-forward", `{"target":"shop/web"}`, "no port"},
		{"/v1/port-forward", `{"target":"shop/web","port":65536}`, "read request"},
		{"/v1/copy", `{"target":"dns/web","path":"/"}`, hidden},
		{"/v1/copy", `{"target":"shop/web"}`, "invalid path"},
		{"/v1/copy", `{"target":"shop/web","path":"/","upload":true,"name":"a/b"}`, "invalid path"},
	} {
		request, response := httptest.NewRequest(http.MethodPost, c.path, strings.NewReader(c.body)), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+token)
		request.Header.Set("Upgrade", frames.Protocol)
		if server.UsersHandler().ServeHTTP(response, request); !strings.Contains(response.Body.String(), c.want) {
			t.Errorf("%s %s: %d %s", c.path, c.body, response.Code, response.Body)
		}
	}
}
