package api

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/frames"
	"github.com/gitswarm/gitswarm/swarm"
)

// twoEnvironments has shop in staging and dns in production. Both wait for the same plan.
type twoEnvironments struct{ small }

func (*twoEnvironments) Sources() []swarm.Source {
	return []swarm.Source{{ID: "apps", Environment: "staging"}, {ID: "infra", Status: swarm.SourceStatus{Environment: "production"}}}
}

func (c *twoEnvironments) Stacks() []swarm.StackRecord {
	stacks := c.small.Stacks()
	stacks[0].Reread, stacks[1].Reread = &swarm.Reread{Plan: "p-both"}, &swarm.Reread{Plan: "p-both"}
	return stacks
}

// newTwoEnvironments has no manager behind it, so a change that is let through panics.
func newTwoEnvironments(role swarm.UserRole, scope swarm.SourceID) (*Server, func(request, body string) (int, string)) {
	c := &twoEnvironments{}
	token := c.user("ana", role, scope, time.Now().Add(time.Hour))
	server := New(Config{View: func() View { return c }, Changes: func() Changes { return still{} }, Planner: c, Outages: struct{ Outages }{}, Previews: struct{ Previews }{}})
	return server, func(request, body string) (int, string) {
		method, path, _ := strings.Cut(request, " ")
		r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}, "Upgrade": {frames.Protocol}}
		server.UsersHandler().ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
}

func TestEveryRouteHidesOtherEnvironments(t *testing.T) {
	server, ask := newTwoEnvironments(swarm.UserOperator, swarm.EnvironmentScope("staging"))
	inputs := map[string]string{ // a query or body that names production, where the path does not suffice
		"inspect": "?target=dns", "logs": "?target=dns", "stats": "?target=dns", "wait": "?stack=dns", "plan": "?source=infra", "plan-tree": "?source=infra",
		"plan-outage": "?without=n1&stack=dns",
		"exec":        `{"target":"dns/web","args":["sh"]}`, "run": `{"service":"dns/web"}`, "start-run": `{"service":"dns/web"}`,
		"scale": `{"replicas":{"web":0}}`, "rollback": `{"to":"abcdef"}`, "expedite": `{"reason":"x"}`, "approve": `{"plan":"p-both"}`,
		"port-forward": `{"target":"dns/web","port":80}`, "copy-files": `{"target":"dns/web","path":"/"}`,
		"get-key": "?key=a", "put-keys": `{"keys":[{"key":"a"}]}`, "remove-keys": `{"key":"a"}`,
		"apply-preview": `{"name":"x","ref":"x","source":"infra"}`, "extend-preview": "?source=infra", "remove-preview": "?source=infra", "reset-preview": "?source=infra",
		"inspect-preview": "?source=infra", "share-preview": "?source=infra", "revoke-preview-links": "?source=infra", "open-preview": `?source=infra {"url":"x"}`,
	}
	server.registerRoutes()
	for pattern, operation := range server.operations {
		terms, _ := access.RequirementsFor(operation)
		if terms.Role == "" || operation == "live" || operation == "push-image" || operation == "upload-image-blob" {
			continue // see TestEnvironmentLimitsImagesAndTheLiveStream
		}
		if operation == "log-in" || operation == "log-out" {
			continue // they concern only the caller's own session
		}
		if operation == "terminal" {
			continue // finds its task as exec does, but reports errors inside the WebSocket
		}
		request, body := strings.NewReplacer("{stack}", "dns", "{source}", "infra", "{id}", "1", "{plan}", "p-both", "{", "", "}", "").Replace(pattern), "{}"
		if input := inputs[operation]; strings.HasPrefix(input, "?") {
			query, content, _ := strings.Cut(input, " ")
			request, body = request+query, cmp.Or(content, body)
		} else if input != "" {
			body = input
		}
		code, text := ask(request, body)
		hidden := code == http.StatusNotFound && strings.Contains(text, "not found")
		filtered := code == http.StatusOK && request == pattern && strings.HasPrefix(request, "GET") &&
			!strings.Contains(text, "dns") && !strings.Contains(text, "infra")
		if code != http.StatusForbidden && (!terms.Bound || !hidden && !filtered) {
			t.Errorf("%s (%s): %d %s", operation, request, code, text)
		}
	}
}

func TestEnvironmentLimitsImagesAndTheLiveStream(t *testing.T) {
	server, _ := newTwoEnvironments(swarm.UserCI, "")
	caller := access.Caller{Source: swarm.EnvironmentScope("staging")}
	if caller.Sees("apps") || caller.Sees(caller.Source) || caller.Sees("") {
		t.Error("a caller whose environment is not resolved has access")
	}
	caller.Scope = scopeFunc(func(id swarm.SourceID) bool { return id == "apps" })
	ctx := access.WithCaller(t.Context(), caller)
	for image, want := range map[string]swarm.SourceID{"shop/web:1": "apps", "dns/web": caller.Source, "pr-2-shop/web": caller.Source, "new/web": caller.Source} {
		if got := server.imageScope(ctx, image); got != want {
			t.Errorf("scope of %s = %q, want %q", image, got, want)
		}
	}
	if stacks := server.dashboardContents(ctx).Status.Stacks; len(stacks) != 1 || stacks[0].Name != "shop" {
		t.Errorf("the web UI gets %+v", stacks)
	}
}

func TestEnvironmentFilterNarrowsAndNeverWidens(t *testing.T) {
	_, everywhere := newTwoEnvironments(swarm.UserViewer, "")
	_, limited := newTwoEnvironments(swarm.UserViewer, swarm.EnvironmentScope("staging"))
	for _, list := range []string{"status", "stacks", "events", "previews", "sources"} {
		_, filtered := everywhere("GET /v1/"+list+"?env=staging", "")
		_, own := limited("GET /v1/"+list, "")
		for _, text := range []string{filtered, own} {
			if !strings.Contains(text, `"environment":"staging"`) || strings.Contains(text, "dns") {
				t.Errorf("%s: %s", list, text)
			}
		}
		if code, text := limited("GET /v1/"+list+"?env=production", ""); code != http.StatusNotFound {
			t.Errorf("%s of another environment: %d %s", list, code, text)
		}
	}
}

func TestEnvironmentOfANewRoleIsValidated(t *testing.T) {
	_, ask := newTwoEnvironments(swarm.UserAdmin, "")
	for fields, want := range map[string]string{
		`"role":"admin","environment":"staging"`:              "cannot be limited",
		`"role":"admin","source":"env:staging"`:               "cannot be limited",
		`"role":"ci","environment":"stagng"`:                  "available: production, staging",
		`"role":"ci","environment":"staging","source":"apps"`: "either --source or --env",
	} {
		for path, more := range map[string]string{"": `"name":"x","seconds":1`, "/jobs": `"forge":"github","repository":"a/b","ref":"any"`} {
			if _, text := ask("POST /v1/tokens"+path, "{"+fields+","+more+"}"); !strings.Contains(text, want) {
				t.Errorf("%s %s: %s", path, fields, text)
			}
		}
	}
}
