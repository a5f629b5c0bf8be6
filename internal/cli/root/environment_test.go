package root

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

// echoDaemon serves a status and local, and fails every other request with that request as the message.
func echoDaemon(t *testing.T, local ...control.LocalCluster) (host string) {
	page := status.Status{
		Sources: []status.Source{{ID: "src-p"}, {ID: "src-s", Environment: "staging"}, {ID: "src-1", Environment: "qa"}, {ID: "src-2", Environment: "qa"}},
		Stacks: []status.Stack{
			{Name: "shop", Source: "src-p", Path: "a"}, {Name: "shop-staging", Source: "src-s", Path: "b"}, {Name: "qa-shop", Source: "src-2"},
			{Name: "site", Source: "src-p", Path: "blog"}, {Name: "stg", Source: "src-s", Path: "blog"},
			{Name: "acme", Source: "src-p", Path: "tenant"}, {Name: "bolt", Source: "src-p", Path: "tenant"},
			{Name: "bolt-staging", Source: "src-s", Path: "tenant"},
		},
	}
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI == "/v1/status" {
			json.NewEncoder(w).Encode(page)
			return
		}
		if r.RequestURI == "/v1/local" && len(local) > 0 {
			json.NewEncoder(w).Encode(local[0])
			return
		}
		body, _ := io.ReadAll(r.Body)
		http.Error(w, r.RequestURI+" "+string(body), http.StatusBadRequest)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "unix://" + listener.Addr().String()
}

func TestEnvBecomesSourcesAndStacks(t *testing.T) {
	t.Setenv("GITSWARM_HOST", echoDaemon(t))
	t.Setenv("DEBUG", "a b")
	for line, want := range map[string]string{
		"logs shop/web.2 --env Staging":                 "target=shop-staging%2Fweb.2",
		"history shop --env production":                 "/stacks/shop/",
		"history blog --env staging":                    "/stacks/stg/",
		"history site --env staging":                    "/stacks/stg/",
		"history acme --env staging":                    "not found in environment staging",
		"history tenant --env production":               "use one of: acme, bolt",
		"history shop --env stagng":                     "available: production, qa, staging",
		"restart shop --env=":                           "name is empty",
		"restart shop/a shop/b --env staging":           "/stacks/shop-staging",
		"volume backup shop/data --env staging":         "shop-staging/data",
		"rebalance --env staging":                       "--env needs a stack",
		"status --env staging":                          "/v1/status?env=staging",
		"source sync --env staging":                     "/sources/src-s/sync",
		"source sync src-p":                             "/sources/src-p/sync",
		"source rm --env qa":                            "has 2 sources",
		"source set src-p --env staging":                "--env replaces SOURCE",
		"source add --repo r --env staging":             `"environment":"staging"`,
		"plan --env qa --stack shop":                    "source=src-2&stack=qa-shop",
		"plan --env staging --source src-p":             "not in environment staging",
		"preview rm pr-1 --env staging":                 "source=src-s",
		"token trust group dev --role ci --env staging": `"environment":"staging"`,
		"token trust github --repo a/b --env staging":   `"environment":"staging"`,
		"exec -e A=b shop/web --env staging -- sh":      `"shop-staging/web","args":["sh"],"env":["A=b"]`,
		"exec --env A=b shop/web -- sh --env staging":   `"shop/web","args":["sh","--env","staging"],"env":["A=b"]`,
		"exec --env STAGING shop/web -- sh":             "write --env staging",
		"run shop/web --env QA":                         "write --env qa",
		"exec -e DEBUG -e PRODUCTION shop/web -- sh":    `"shop/web","args":["sh"],"env":["DEBUG","PRODUCTION"]`,
		"exec shop/db --user ana -- id":                 `"args":["id"],"user":"ana"`,
		"run shop/web --entrypoint sh -- -c x":          `"entrypoint":["sh"]`,
		"run shop/web -u x -- y":                        `"args":["-u","x","--","y"]`,
		"run -e DEBUG shop/web":                         `"env":["DEBUG=a b"]`,
		"run --env staging shop/web":                    `{"service":"shop-staging/web"}`,
		"run shop/web -d --env staging -- migrate":      `/v1/runs {"service":"shop-staging/web","args":["migrate"]}`,
	} {
		cmd := Command(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
		if got := fmt.Sprint(execute(t.Context(), cmd, strings.Fields(line))); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", line, got, want)
		}
	}
}
