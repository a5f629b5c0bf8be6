package previews_test

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestMain lets the test binary act as the Compose loader subprocess.
func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	os.Exit(m.Run())
}

// composeDirs is a fake file tree. Element 0 is the content of "0/compose.yaml", element 1 of
// "1/compose.yaml", and so on.
type composeDirs []string

func (f composeDirs) ReadFile(name string, _ int64) ([]byte, error) {
	dir, file := path.Split(name)
	at, err := strconv.Atoi(strings.TrimSuffix(dir, "/"))
	if err != nil || at >= len(f) || file != "compose.yaml" {
		return nil, fs.ErrNotExist
	}
	return []byte(f[at]), nil
}

func (f composeDirs) ReadDir(name string) (entries []compose.Entry, err error) {
	if at, err := strconv.Atoi(name); err == nil {
		return []compose.Entry{{Name: "compose.yaml", Kind: compose.KindFile, Size: int64(len(f[at]))}}, nil
	}
	for i := range f {
		entries = append(entries, compose.Entry{Name: strconv.Itoa(i), Kind: compose.KindFolder})
	}
	return entries, nil
}

// load loads a Compose file as the stack of a preview.
func load(t *testing.T, text string) compose.Loaded {
	t.Helper()
	result := loadAll(t, text)[0]
	if result.Err != nil {
		t.Fatalf("%s\n%v", text, result.Err)
	}
	return result.Loaded
}

// loadAll loads each text as a separate project.
func loadAll(t *testing.T, texts ...string) []compose.Result {
	t.Helper()
	var projects []compose.Project
	for i := range texts {
		dir := strconv.Itoa(i)
		projects = append(projects, compose.Project{Name: "pr-42-shop", Dir: dir, Files: []string{dir + "/compose.yaml"}})
	}
	return compose.LoadAll(t.Context(), compose.Limits{Wall: time.Minute}, composeDirs(texts), projects)
}

func preview(t *testing.T, rules previews.Limits, text string) previews.Result {
	t.Helper()
	loaded := load(t, text)
	return previews.Render(previews.Request{Name: "pr-42", Stack: loaded.Stack, Rules: rules, Login: "preview:{SHA}x", Place: loaded.Place})
}

func rules() previews.Limits { return previews.Limits{Host: "{name}.{host}"} }

func TestAllowlistedImagesAndSecretsAreAccepted(t *testing.T) {
	allowed := rules()
	allowed.Secrets, allowed.Images = []string{"db"}, []string{"ghcr.io/team/", "nginx"}
	text := `services:
  web: {image: "ghcr.io/team/shop/web:1.4", secrets: [db], volumes: ["data:/data", "cache:/cache"], cap_add: [CHOWN]}
  proxy: {image: "nginx@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
secrets: {db: {external: true}}
volumes: {data: {}, cache: {driver_opts: {type: tmpfs, device: tmpfs}}}
`
	if result := preview(t, allowed, text); len(result.Refused) > 0 {
		t.Errorf("unexpected rejections: %+v", result.Refused)
	}
	for _, image := range []string{"ghcr.io/teams/web", "ghcr.io/team", "team/nginx", "nginx.example.org/nginx", "registry:5000/ghcr.io/team/web"} {
		result := preview(t, allowed, "services: {web: {image: \""+image+"\"}}")
		if image != "ghcr.io/team" && len(result.Refused) != 1 {
			t.Errorf("%s: got rejections %+v, want one", image, result.Refused)
		}
	}
}

func TestPreviewHasOwnNetworksHostsAndLogin(t *testing.T) {
	result := preview(t, rules(), `services:
  web:
    image: web
    networks: {edge: {}, own: {ipv4_address: 10.9.0.5}}
    ports: ["8080:80"]
    x-gitswarm:
      http:
        - {host: [shop.example.org, "*.shop.example.org"], port: 80, auth: {ana: "$$2y$$05$$abcdefghijklmnopqrstuuAGPSQQ6kJ0Ck7TnDCiBvIWGdhBIUKPu"}}
        - {host: www.example.org, port: 80, redirect: "https://shop.example.org"}
  db: {image: db, ports: ["5432:5432"]}
networks:
  edge: {external: true, name: proxy}
  own: {ipam: {config: [{subnet: 10.9.0.0/24}]}}
`)
	if len(result.Refused) > 0 {
		t.Fatalf("unexpected rejections: %+v", result.Refused)
	}
	for _, network := range result.Stack.Networks {
		if network.External || network.Subnet != "" || strings.ContainsRune(network.Name, '/') {
			t.Errorf("network %+v is not private to the preview", network)
		}
	}
	web, _ := result.Stack.Service("web")
	for _, attachment := range web.Task.Networks {
		if attachment.Address != "" || !slices.ContainsFunc(result.Stack.Networks, func(n swarm.Network) bool { return n.Name == attachment.Network }) {
			t.Errorf("web has attachment %+v, want a dynamic address on one of %+v", attachment, result.Stack.Networks)
		}
	}
	if len(web.Ports) > 0 || len(result.Warned) != 1 || result.Warned[0].Service != "db" {
		t.Errorf("got ports %v and warnings %+v; want no ports and one warning for db", web.Ports, result.Warned)
	}

	want := []string{"https://pr-42.shop.example.org", "https://pr-42.www.example.org"}
	if urls := result.Stack.URLs(); !slices.Equal(urls, want) {
		t.Errorf("got URLs %q, want %q", urls, want)
	}
	for _, route := range web.Routes {
		logins := 0
		for _, step := range route.Steps {
			if step.Auth != nil && slices.Equal(step.Auth.Users, []string{"preview:{SHA}x"}) && step.Auth.Remove {
				logins++
			} else if step.Auth != nil {
				t.Errorf("route %s has production's login", route.Name)
			}
			if step.Redirect != nil && strings.Contains(step.Redirect.To, "//shop.example.org") {
				t.Errorf("route %s redirects to production: %s", route.Name, step.Redirect.To)
			}
		}
		if logins != 1 {
			t.Errorf("route %s has %d logins, want 1: %+v", route.Name, logins, route.Steps)
		}
		if slices.ContainsFunc(route.Rule.Hosts(), func(host string) bool { return !strings.Contains(host, "pr-42.") }) {
			t.Errorf("route %s matches %q, want only preview hosts", route.Name, route.Rule.Hosts())
		}
	}
}

// Only the HTTPS redirect comes before the login, and production's auth middleware is removed.
func TestLoginPrecedesOtherMiddleware(t *testing.T) {
	route := swarm.Route{
		Name: "web", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"shop.example.org"}}, Names: []string{"*.example.org"}, Shared: true,
		Steps: []swarm.RouteStep{
			{Redirect: &swarm.RedirectStep{Scheme: "https"}}, {Ask: &swarm.ForwardAuth{URL: "https://login.example.org"}},
			{Headers: &swarm.HeadersStep{}}, {Auth: &swarm.AuthStep{Users: []string{"ana:{SHA}y"}}}, {Redirect: &swarm.RedirectStep{Scheme: "https"}},
		},
	}
	req := previews.Request{
		Name: "pr-42", Rules: rules(), Login: "preview:{SHA}x", Stack: swarm.Stack{Services: []swarm.Service{{Name: "web", Routes: []swarm.Route{route}}}},
		Place: func(string, string) (string, int) { return "compose.yaml", 1 },
	}
	result := previews.Render(req)
	got := result.Stack.Services[0].Routes[0]
	if len(got.Steps) != 4 || got.Steps[0].Redirect == nil || got.Steps[1].Auth == nil || got.Steps[1].Auth.Users[0] != req.Login || got.Steps[2].Headers == nil {
		t.Errorf("got steps %+v, want redirect, login, headers, redirect", got.Steps)
	}
	if len(got.Names) > 0 || got.Shared {
		t.Errorf("got certificate names %q, shared %t; want none, false", got.Names, got.Shared)
	}
	req.Rules.Open = true
	if result := previews.Render(req); len(result.Refused) != 1 || !strings.Contains(result.Refused[0].Text, "uses production's forward auth at https://login.example.org") {
		t.Errorf("open preview: got rejections %+v, want one for forward auth", result.Refused)
	}
}

func TestCollidingHostNamesAreRejected(t *testing.T) {
	limits := previews.Limits{Host: "{name}.preview.example.org"}
	text := `services:
  web: {image: web, x-gitswarm: {http: {host: shop.example.org, port: 80}}}
  api: {image: api, x-gitswarm: {http: {host: %, path: /api, port: 80}}}
`
	if result := preview(t, limits, strings.ReplaceAll(text, "%", "shop.example.org")); len(result.Refused) > 0 {
		t.Errorf("two paths on one host: unexpected rejections: %+v", result.Refused)
	}
	if result := preview(t, limits, strings.ReplaceAll(text, "%", "api.example.org")); len(result.Refused) != 1 || !strings.Contains(result.Refused[0].Text, "add {host}") {
		t.Errorf("two hosts: got rejections %+v, want a collision", result.Refused)
	}
	limits.Host = "{name}.{host}" + strings.Repeat("x", 61)
	if result := preview(t, limits, strings.ReplaceAll(text, "%", "shop.example.org")); len(result.Refused) == 0 || !strings.Contains(result.Refused[0].Text, "is not a valid host name") {
		t.Errorf("label over 63 characters: got rejections %+v, want an invalid host name", result.Refused)
	}
}

// The caps override the stack's own settings. Cron jobs, backups and rebalancing are disabled.
func TestPreviewResourcesAreCapped(t *testing.T) {
	small := rules()
	small.Memory, small.NanoCPUs, small.Replicas = 256<<20, 5e8, 2
	result := preview(t, small, `x-gitswarm: {was: shop}
services:
  web:
    image: web
    oom_score_adj: -900
    memswap_limit: -1
    cpu_shares: 9000
    stop_grace_period: 1h
    pre_stop: [{command: sleep 3600}]
    x-gitswarm: {rebalance: auto}
    ulimits: {rtprio: 99, nofile: 4096}
    logging: {driver: gelf, options: {gelf-address: "udp://logs.example.org:12201"}}
    deploy: {replicas: 5, resources: {limits: {memory: 2G}, reservations: {memory: 1G, cpus: "2"}}}
  agent: {image: agent, logging: {driver: json-file, options: {max-size: 900g}}, deploy: {mode: global}}
  sweep: {image: agent, deploy: {mode: global-job}}
  nightly: {image: web, x-gitswarm: {schedule: "15 3 * * *"}}
  db:
    image: db
    volumes: ["data:/data"]
    x-gitswarm: {backup: {schedule: "0 4 * * *", verify: daily}, standby: true, failover: {max_data_loss: 5m}}
volumes: {data: {}}
`)
	if len(result.Refused) > 0 || result.Stack.Was != "" {
		t.Fatalf("got rejections %+v and Was %q, want neither", result.Refused, result.Stack.Was)
	}
	replicas := map[string]int{"web": 2, "agent": 1, "sweep": 1, "nightly": 0, "db": 1}
	for _, service := range result.Stack.Services {
		task := service.Task
		if service.Replicas != replicas[service.Name] || service.Mode.PerNode() {
			t.Errorf("%s: unexpected replica count %d or mode %s", service.Name, service.Replicas, service.Mode)
		}
		if task.Limits.Memory != 256<<20 || task.Limits.NanoCPUs != 5e8 || service.Reservations.Memory > 256<<20 || service.Reservations.NanoCPUs > 5e8 {
			t.Errorf("%s: limits %+v or reservations %+v are not capped", service.Name, task.Limits, service.Reservations)
		}
		if task.Share.CPU >= 1024 || service.Rebalance || task.MemorySwap != 0 || slices.ContainsFunc(task.Ulimits, func(u swarm.Ulimit) bool { return u.Name != "nofile" }) {
			t.Errorf("%s: swap, CPU priority or rebalancing is not restricted: %+v", service.Name, task)
		}
		if task.StopGrace > 2*time.Second || len(task.PreStop) > 0 {
			t.Errorf("%s: shutdown can delay production: %+v", service.Name, task)
		}
		if service.Schedule.Line != "" || service.Backup != nil || service.Standby != nil || task.Leased || task.Logging != (swarm.Logging{}) || task.OOMScoreAdj < 100 {
			t.Errorf("%s: production schedule, backup, logging or OOM score was kept: %+v", service.Name, service)
		}
	}
}

func TestCappedQuorumIsReported(t *testing.T) {
	result := preview(t, rules(), "services: {db: {image: db, deploy: {replicas: 3}, x-gitswarm: {quorum: true}}}")
	if len(result.Warned) != 1 || result.Warned[0].Rule != "services.db.x-gitswarm.quorum" {
		t.Errorf("got warnings %+v; want one about the quorum", result.Warned)
	}
}

func TestImageOverride(t *testing.T) {
	loaded := load(t, "services: {web: {image: web:1}, db: {image: db:1}}")
	allowed := rules()
	allowed.Images = []string{"db", "ghcr.io/team"}
	req := previews.Request{Name: "pr-42", Stack: loaded.Stack, Rules: allowed, Place: loaded.Place, Images: map[string]string{"web": "ghcr.io/team/web:pr-42"}}
	result := previews.Render(req)
	web, _ := result.Stack.Service("web")
	if before, _ := loaded.Stack.Service("web"); web.Task.Image != "ghcr.io/team/web:pr-42" || before.Task.Image != "web:1" || len(result.Refused) > 0 {
		t.Errorf("got image %s, input image %s, rejections %+v; want the override, an unmodified input and none", web.Task.Image, before.Task.Image, result.Refused)
	}
	req.Images["web"] = "ghcr.io/elsewhere/web:pr-42"
	if result := previews.Render(req); len(result.Refused) != 1 {
		t.Errorf("override outside the allowlist: got rejections %+v, want one", result.Refused)
	}
}

func TestConflictingNamesAreRejected(t *testing.T) {
	own := &swarm.Preview{Name: "pr-42", Source: "main"}
	for desc, c := range map[string]struct {
		preview string
		record  swarm.StackRecord
		grants  []swarm.Grant
		wantErr string
	}{
		"unused name":             {preview: "pr-42"},
		"same preview":            {preview: "pr-42", record: swarm.StackRecord{Name: "pr-42-shop", Preview: own}},
		"used by a stack":         {preview: "pr-42", record: swarm.StackRecord{Name: "pr-42-shop", Source: "main"}, wantErr: "is not a preview"},
		"used by another preview": {preview: "pr", record: swarm.StackRecord{Name: "pr-shop", Preview: own}, wantErr: "belongs to preview pr-42"},
		"used by another source":  {preview: "pr-42", record: swarm.StackRecord{Name: "pr-42-shop", Preview: &swarm.Preview{Name: "pr-42", Source: "b"}}, wantErr: "of source b"},
		"has a grant":             {preview: "pr-42", grants: []swarm.Grant{{Stack: "pr-42-shop", Rule: "host-name"}}, wantErr: "has a grant"},
		"too long":                {preview: strings.Repeat("x", 60), wantErr: "shorter"},
	} {
		name, err := previews.StackName(c.preview, "main", "shop", c.record, c.grants)
		if c.wantErr == "" && (err != nil || name != swarm.StackName(c.preview+"-shop")) || c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)) {
			t.Errorf("%s: got %q, %v", desc, name, err)
		}
	}
	for _, name := range []string{"", "PR-42", "-a", "a-", "a/b", "a.b", strings.Repeat("x", 41)} {
		if previews.CheckName(name) == nil {
			t.Errorf("invalid name %q was accepted", name)
		}
	}
}

func TestPreviewExpiryAndQuota(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	record := func(name string, preview *swarm.Preview) swarm.StackRecord {
		return swarm.StackRecord{Name: swarm.StackName(name), Preview: preview}
	}
	stacks := []swarm.StackRecord{
		record("pr-1-blog", &swarm.Preview{Name: "pr-1", Source: "main", Until: now}),
		record("pr-1-shop", &swarm.Preview{Name: "pr-1", Source: "main", Until: now.Add(time.Second)}),
		record("pr-2-shop", &swarm.Preview{Name: "pr-2", Source: "main", Until: now.Add(time.Hour)}),
		record("shop", nil),
	}
	if expired := previews.Expired(stacks, now); len(expired) != 1 || expired[0].Name != "pr-1-blog" {
		t.Errorf("expired = %+v, want pr-1-blog", expired)
	}
	all := previews.All(stacks)
	if len(all) != 2 || len(all[0].Stacks) != 2 || !all[0].Until.Equal(now.Add(time.Second)) {
		t.Errorf("got previews %+v, want two, the first with two stacks and the later expiry", all)
	}
	for _, c := range []struct {
		source swarm.SourceID
		name   string
		limit  int
		fits   bool
	}{{"main", "pr-3", 2, false}, {"main", "pr-3", 3, true}, {"main", "pr-2", 2, true}, {"other", "pr-3", 1, true}} {
		if err := previews.CheckQuota(all, c.source, c.name, c.limit); (err == nil) != c.fits {
			t.Errorf("%+v: %v", c, err)
		}
	}
	stacks[0].Removing = true
	if expired := previews.Expired(stacks, now); len(expired) > 0 {
		t.Errorf("expired = %+v, want none while the stack is being removed", expired)
	}
}

func TestHostGatewayIsDropped(t *testing.T) {
	result := preview(t, rules(), `services: {web: {image: web, extra_hosts: ["node:host-gateway", "db:192.0.2.7"]}}`)
	if hosts := result.Stack.Services[0].Task.ExtraHosts; len(hosts) != 1 || hosts[0].Name != "db" || len(result.Warned) != 1 {
		t.Errorf("got hosts %v and warnings %v; want only db and one warning", hosts, result.Warned)
	}
}
