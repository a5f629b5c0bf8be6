package release

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/root"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// setUpEnvironments gives web a tag per environment, and db one image for both. Only the cluster has .env.
func setUpEnvironments(t *testing.T) {
	setUp(t)
	sh(t, `cd other; echo 'services: {web: {image: "app:${TAG}", env_file: .env}, db: {image: "db:${DB:-1}"}}' >shop/compose.yaml
		echo 'environments: {production: {stacks: [{path: shop, variables: {TAG: v1}}]},
		staging: {stacks: [{path: shop, name: shop-staging, variables: {TAG: v2}}]}}' >gitswarm.yaml
		git add .; git commit -qm environments; git push -q`)
}

func digest(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

func healthyStack(name, source, version string) status.Stack {
	one := status.Count{Well: 1, Of: 1}
	return status.Stack{Name: name, Source: source, Runtime: status.RuntimeHealthy, Sync: status.Synced, Running: "next@abc", Services: []status.Service{
		{ID: name + "/web", Image: "app:v" + version, Manifest: digest(version), Replicas: one},
		{ID: name + "/db", Image: "db:1", Manifest: digest("d"), Replicas: one},
	}}
}

func TestPromotionDependsOnWhatRuns(t *testing.T) {
	setUpEnvironments(t)
	var cluster status.Status
	var from, to *status.Stack
	var stored []control.Variable
	daemon := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"/v1/status": cluster, "/v1/variables": stored}[r.URL.Path])
	}))
	daemon.Listener.Close()
	var err error
	if daemon.Listener, err = net.Listen("unix", os.ExpandEnv("$ROOT/s")); err != nil {
		t.Fatal(err)
	}
	daemon.Start()
	defer daemon.Close()
	t.Setenv("GITSWARM_HOST", os.ExpandEnv("unix://$ROOT/s"))
	url, head := os.Getenv("ORIGIN"), string(swarm.NewRevision("main", sh(t, "git -C $ORIGIN rev-parse main")))
	ownBranch := func() { cluster.Sources[0].Head = string(swarm.NewRevision("next", "abc")) }
	built := func() { to.Services[0].Image = swarm.BuiltImageName("shop", "web") }

	for _, test := range []struct {
		args    string
		arrange func()
		want    string
	}{
		{"shop", func() { from.Sync = status.Rolling }, "still being deployed"},
		{"shop", func() { from.Runtime = status.RuntimeDegraded }, "in staging is degraded"},
		{"shop", func() { from.Sync = status.RolledBack }, "latest revision (rolled-back)"},
		{"shop", func() { to.Services[0].Manifest = digest("2") }, "nothing to promote"},
		{"shop", func() { from.Services[0].Replicas.Of = 0 }, "no replicas in staging"},
		{"shop", func() { from.Services[0].Image = "mock:1" }, "mock:1 is not a version of app:v1"},
		{"shop/db", func() {
			from.Services[1].Manifest, stored = digest("e"), []control.Variable{{Stack: "shop", Name: "DB", Public: new("1")}}
		}, "gitswarm var set shop DB=1@" + digest("e")},
		{"shop", built, "give each environment a branch"},
		{"shop", func() { built(); ownBranch() }, "into main instead"},
		{"shop", func() { from.Services[1].Manifest = digest("e") }, "also change:\n  shop-staging/db in staging"},
		{"shop/db --dry-run", func() { from.Services[1].Manifest = digest("e"); ownBranch() }, "(shop/compose.yaml:1)\ndry run"},
		{"shop/nope", func() {}, "no such service"},
		{"shop --no-digest --dry-run", func() {}, "app:v1 → app:v2 ("},
		{"shop", func() {}, "app:v2@" + digest("2") + " (gitswarm.yaml:1)\npushed"},
		{"shop", func() {}, "nothing to commit"},
	} {
		cluster.Sources = []status.Source{{ID: "s", Environment: "staging", URL: url, Head: head}, {ID: "p", Environment: "production", URL: url, Head: head}}
		cluster.Stacks = []status.Stack{healthyStack("shop-staging", "s", "2"), healthyStack("shop", "p", "1")}
		from, to, stored = &cluster.Stacks[0], &cluster.Stacks[1], nil
		test.arrange()
		var out bytes.Buffer
		app := &cli.App{Stdout: &out, Stderr: &out}
		cmd := root.Command(app)
		ExtendPromote(app, cmd)
		cmd.SetArgs(strings.Fields("promote --from staging --to production " + test.args))
		err := cmd.ExecuteContext(t.Context())
		if got := fmt.Sprint(out.String(), err); !strings.Contains(got, test.want) {
			t.Errorf("%s: %s\nwant %q", test.args, got, test.want)
		}
	}
	wantOutput(t, "git -C $ORIGIN log -2 --format=%s", "Promote shop from staging to production\nenvironments")
}

func TestReleaseKeepsWorkingWhenAnEnvironmentIsAdded(t *testing.T) {
	setUpEnvironments(t)
	wantRelease(t, "--repo $ORIGIN shop/web=app:v3", "shop/web in production: app:v1 → app:v3")
	sh(t, `cd other; git pull -q; sed -i 's/env_file: .env/user: "${WHO:?required}"/' shop/compose.yaml; git commit -qam user; git push -q`)
	wantRelease(t, "--repo $ORIGIN shop/web=app:v4 --environment staging", "shop-staging/web in staging: app:v2 → app:v4")
}
