package dockerapi

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

// labelledShop returns a server whose service shop/web has container labels. Only services with the
// name proxy have the docker-api grant.
func labelledShop(t *testing.T, sealed bool) *Server {
	t.Helper()
	server, _ := newTestServer(t)
	manager := server.Manager()
	manager.Granted = func(service swarm.ServiceID) bool { return service.Name() == "proxy" }
	blobs := manager.Blobs.(fakeBlobs)
	shop, _ := (&contentLoader{ctx: t.Context(), blobs: blobs}).load("now")
	web := &shop.Services[1]
	web.Spec, web.Task.Env, web.Task.Command = "sha256:web1", map[string]string{"PASSWORD": "s3cret"}, []string{"s3cret"}
	web.Task.Labels = map[string]string{"traefik.http.routers.web.rule": "Host(`shop`)", "traefik.http.middlewares.a.basicauth.users": "hash"}
	if sealed {
		var err error
		if web.Task, blobs["secret"], err = secretspec.Split(web.Task); err != nil {
			t.Fatal(err)
		}
		secretspec.AddRef(&web.Task, "secret")
	}
	blobs.put(t, "now", shop.Services...)
	return server
}

var runningWeb = "shop_web.2." + translate.TaskID("shop/web.2.a")

func TestContainersAreListedWithinTheCallersScope(t *testing.T) {
	server := labelledShop(t, false)
	filter := func(text string) string { return "?filters=" + url.QueryEscape(text) }
	for _, tt := range []struct {
		handler     http.Handler
		query, want string
	}{
		{server.ForService("shop/web"), "", "agent web"},
		{server.ForService("shop/web"), "?all=1", "agent web web"},
		{server.ForService("shop/web"), filter(`{"status":["exited"]}`), "web"},
		{server.ForService("shop/web"), filter(`{"label":["com.docker.compose.service=agent"],"network":["proxy"]}`), "agent"},
		{server.ForService("blog/web"), "?all=1", ""},
		{server.ForService("blog/proxy"), filter(`{"name":["_web"]}`), "web"},
		{server.ForStack("shop"), "", ""},
		{server, "", ""},
	} {
		rec := doRequest(tt.handler, http.MethodGet, "/containers/json"+tt.query, nil)
		var list []container.Summary
		if err := json.Unmarshal(rec.Body.Bytes(), &list); err != nil {
			t.Fatal(err, rec.Body)
		}
		var got []string
		for _, c := range list {
			got = append(got, c.Labels["com.docker.compose.service"])
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%q: got %q, want %q", tt.query, got, tt.want)
		}
	}
}

func TestContainerShowsWhatTraefikNeedsAndNoSecrets(t *testing.T) {
	docker := loadSwagger(t)
	for _, sealed := range []bool{false, true} {
		server := labelledShop(t, sealed)
		for _, caller := range []swarm.ServiceID{"shop/web", "shop/proxy", "blog/proxy"} {
			list := doRequest(server.ForService(caller), http.MethodGet, "/containers/json?all=1", nil).Body
			details := doRequest(server.ForService(caller), http.MethodGet, "/containers/"+runningWeb+"/json", nil).Body
			docker.checkSchema("list", responseSchema("GET /containers/json"), list.Bytes())
			var c container.InspectResponse
			if err := json.Unmarshal(details.Bytes(), &c); err != nil || c.State == nil {
				t.Fatal(err, details)
			}
			if c.State.Health.Status != container.Healthy || c.NetworkSettings.Networks["proxy"].IPAddress.String() != "10.0.0.9" ||
				len(c.NetworkSettings.Ports) != 1 || c.Config.Labels["traefik.http.routers.web.rule"] != "Host(`shop`)" {
				t.Errorf("%s, sealed %t: got %s", caller, sealed, details)
			}
			text := list.String() + details.String()
			if strings.Contains(text, "s3cret") || strings.Contains(text, `"hash"`) != (caller == "shop/proxy" && !sealed) {
				t.Errorf("%s, sealed %t: got %s", caller, sealed, text)
			}
		}
	}
}

func TestContainerLogsNeedTheGrantAndTheSameStack(t *testing.T) {
	server := labelledShop(t, false)
	for caller, want := range map[swarm.ServiceID]int{"shop/proxy": 200, "shop/web": 403, "blog/proxy": 403, "blog/web": 404} {
		if got := doRequest(server.ForService(caller), http.MethodGet, "/containers/"+runningWeb+"/logs?stdout=1", nil); got.Code != want {
			t.Errorf("%s: got %d %s, want %d", caller, got.Code, got.Body, want)
		}
	}
	got := doRequest(server.ForService("shop/proxy"), http.MethodGet, "/containers/"+runningWeb+"/stats", nil)
	loadSwagger(t).checkError("stats", got, http.StatusNotImplemented)
}

func TestContainerEventsFollowAReplica(t *testing.T) {
	manager := shopManager(t)()
	view := manager.View().(fakeView)
	manager.View = func() View { return view }
	task := *view.tasks[3]
	var before snapshot
	for _, step := range []struct {
		state   swarm.TaskState
		desired swarm.Desired
		want    []string
	}{
		{swarm.TaskPreparing, swarm.DesiredRun, nil},
		{swarm.TaskStarting, swarm.DesiredRun, []string{"create", "start", "health_status: starting"}},
		{swarm.TaskHealthy, swarm.DesiredRun, []string{"health_status: healthy"}},
		{swarm.TaskHealthy, swarm.DesiredRun, nil},
		{swarm.TaskHealthy, swarm.DesiredDrain, []string{"die"}},
		{swarm.TaskLost, swarm.DesiredStop, []string{"destroy"}},
	} {
		task.Status.State, task.Desired, view.tasks = step.state, step.desired, []*swarm.Task{&task}
		after := snapshot{stacks: new(stackCache).get(t.Context(), manager)}
		var got []string
		for _, event := range containerEvents(before, after, time.Time{}) {
			got = append(got, string(event.Action))
		}
		if before = after; !slices.Equal(got, step.want) {
			t.Errorf("%s, desired %v: got %q, want %q", step.state, step.desired, got, step.want)
		}
	}
}
