package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTerminalIsRefusedToViewersAndOtherOrigins(t *testing.T) {
	server, cluster := newSmall(t, nil)
	for _, test := range []struct {
		role    swarm.UserRole
		origin  string
		refusal string
	}{
		{swarm.UserOperator, "https://m1.test", ""},
		{swarm.UserViewer, "https://m1.test", "requires role operator"},
		{swarm.UserCI, "https://m1.test", "requires role operator"},
		{swarm.UserAdmin, "https://m1.test:8443", "cross-origin"},
		{swarm.UserAdmin, "https://shop.m1.test", "cross-origin"},
		{swarm.UserAdmin, "http://m1.test", "cross-origin"},
		{swarm.UserAdmin, "null", "cross-origin"},
		{swarm.UserAdmin, "", "cross-origin"},
	} {
		request := httptest.NewRequest(http.MethodGet, "https://m1.test/v1/terminal?target=shop/web", nil)
		request.Header = http.Header{"Upgrade": {"websocket"}, "Origin": {test.origin}}
		request.AddCookie(&http.Cookie{Name: "__Host-gitswarm", Value: cluster.user("ana", test.role, "", time.Now().Add(time.Hour))})
		resp := httptest.NewRecorder()
		server.UsersHandler().ServeHTTP(resp, request)
		want := http.StatusForbidden
		if test.refusal == "" {
			want = http.StatusUpgradeRequired // it reached the handshake, which is incomplete
		}
		if resp.Code != want || !strings.Contains(resp.Body.String(), test.refusal) {
			t.Errorf("%+v: got %d %s", test, resp.Code, resp.Body)
		}
	}
}

// busy is a small cluster in which each stack has a running task and a build.
type busy struct{ *small }

func (busy) Tasks(stack swarm.StackName) []swarm.Task {
	service := swarm.NewServiceID(stack, "web")
	return []swarm.Task{{
		ID: swarm.TaskID(service + ".1.a"), Service: service, Slot: 1, Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
	}}
}

func (busy) Build(string) (swarm.Build, bool) { return swarm.Build{}, false }
func (busy) Builds() []swarm.Build {
	return []swarm.Build{{Source: "apps", Services: []swarm.ServiceID{"shop/web"}}, {Source: "infra", Services: []swarm.ServiceID{"dns/web"}}}
}

// The server has no Streams, so starting a process would panic.
func TestTerminalStartsNothingUnrecordedOrOutOfScope(t *testing.T) {
	server, cluster := newSmall(t, nil)
	server.View, server.Users = func() View { return busy{cluster} }, &auditLog{err: errors.New("disk full")}
	ctx := access.WithCaller(t.Context(), access.Caller{Name: "ana", Role: swarm.UserOperator, Source: "apps"})
	for target, want := range map[string]string{"shop/web": "cannot record", "dns/web": "not found", "dns/web.1.a": "not found", "": "invalid target"} {
		if err := server.runTerminal(ctx, map[string][]string{"target": {target}}, nil, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("terminal in %q: got %v, want %q", target, err, want)
		}
	}
}
