//go:build workflows

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

const variablesCompose = `services:
  other: {image: "REGISTRY/app:v1", stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}}}
  web:
    image: REGISTRY/app:${TAG}
    stop_grace_period: 1s
    env_file: .env
    environment: {MODE: visible, URL: "db://${DB_PASSWORD}"}
    command: ["--note=${NOTE}"]
    healthcheck: {test: [CMD, /app, write, /dev/shm/probe, "${NOTE}"], interval: 200ms}
    labels: ["note=${NOTE}"]
    deploy: {labels: {note: "${NOTE}"}, update_config: {monitor: 1s}}
    secrets: [password]
    configs: [settings]
    x-gitswarm: {http: {host: "${DOMAIN}", port: "${PORT}", headers: {request: {X-Note: "${NOTE}"}}}}
secrets: {password: {environment: DB_PASSWORD}}
configs: {settings: {content: "${NOTE}"}}
`

// TestWorkflowStoredVariablesAreNeverShown takes stored variables through a rollout, a failure, a
// rollback, a preview and a restore, and searches all output for their values.
func TestWorkflowStoredVariablesAreNeverShown(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1), "gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n"})
	values := secretValues{"first": random(), "second": random(), "note": random(), "failed": random(), "preview": random()}
	run := func(want int, input, command string) string {
		t.Helper()
		output, exit := w.RunWith(t.Context(), strings.NewReader(input), strings.Fields(command)...)
		if values.expectNotPrinted(t, command, output); exit != want {
			t.Fatalf("%s: exit %d, want %d\n%s", command, exit, want, output)
		}
		return output
	}
	environment := func(stack string) string { return w.in(stack+"/web", "cat", "/proc/1/environ") }
	const settings, wait = "TAG=v1\nPORT=8080\nDOMAIN=shop.example.org\n", " --wait --timeout 90s"

	expect(t, "a commit without values", w.wait(w.push(map[string]string{"shop/compose.yaml": variablesCompose}), 4), "gitswarm var import shop shop/.env")
	run(0, settings+"DB_PASSWORD="+values["first"]+"\nNOTE="+values["note"], "env import shop -"+wait)
	expect(t, "the files", w.in("shop/web", "cat", "/run/secrets/password", "/settings"), values["first"], values["note"])
	other := w.healthy("shop/other")

	run(0, values["second"]+"\n", "env set shop DB_PASSWORD"+wait)
	expect(t, "the environment", environment("shop"), "URL=db://"+values["second"]+"\x00")
	asked := run(6, "", "rollback shop"+wait)
	expect(t, "the rollback", asked, "variable DB_PASSWORD would get back")
	run(0, "", regexp.MustCompile(`approve p-[0-9a-f]+`).FindString(asked))
	run(0, "", "status shop"+wait)
	run(2, "/"+values["failed"], "env set shop APP_NEEDS"+wait) // the application prints it and exits
	expect(t, "status", run(0, "", "status"), "(set variable APP_NEEDS) rolled back", "gitswarm var revert shop")
	run(0, "", "env revert shop"+wait)
	run(4, "", "env rm shop NOTE"+wait)
	run(0, "", "env revert shop"+wait)
	expect(t, "the environment after the rollbacks", environment("shop"), values["first"])
	expect(t, "history", run(0, "", "history shop --diff"), "set variable DB_PASSWORD", "env.URL: changed (encrypted)")
	expect(t, "inspect", run(0, "", "inspect shop"), "visible", "app:v1", "shop.example.org")
	if kept(other, w.healthy("shop/other")) != 1 {
		t.Error("a service without variables was replaced")
	}

	w.propose("feature", map[string]string{"shop/compose.yaml": strings.Replace(variablesCompose, "env_file: .env", "env_file: .env\n    hostname: $NOTE", 1)})
	expect(t, "a plan that exposes a value", run(0, "", "plan feature -o markdown"), "would reveal")
	const preview = "preview apply --name pr-1 --ref feature" + wait
	expect(t, "a preview without values", run(4, "", preview), "var import --preview shop")
	run(0, settings+"NOTE=test\nDB_PASSWORD="+values["preview"], "env import shop - --preview")
	run(0, "", preview)
	if env := environment("pr-1-shop"); !strings.Contains(env, values["preview"]) || strings.Contains(env, values["first"]) {
		t.Errorf("the preview's environment is %q", env)
	}

	for _, command := range []string{
		"status -a", "status shop", "ps shop", "inspect shop/web", "inspect pr-1-shop", "events", "plan", "plan " + w.repo.Work,
		"env ls", "secret ls", "route ls", "preview ls", "source ls", "image ls", "network ls", "volume ls", "node ls", "cluster inspect",
	} {
		run(0, "", command)
	}
	delete(values, "failed") // it is in the container's own log
	w.sweepAPIs(values)
	values.expectNotInDir(t, "the daemon's data and log", w.Dir)

	must(t, w.repo.Write(map[string]string{".gitignore": ".env\n", "shop/.env": settings + "NOTE=a\nDB_PASSWORD=b\nLOCAL=c\n"}))
	expect(t, "validate", run(0, "", "validate "+w.repo.Work), "git ignores this file")
	if out := run(0, "", "plan "+w.repo.Work); !strings.Contains(out, "changes nothing") || strings.Contains(out, "var import") {
		t.Errorf("the plan of a work tree must use the stored variables, and not suggest replacing them:\n%s", out)
	}

	backup, key := filepath.Join(t.TempDir(), "cluster.gsb"), filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(key, []byte(random()+random()), 0o600))
	run(0, "", "backup "+backup+" --key-file "+key)
	run(0, "", "leave --force")
	run(0, "", "restore "+backup+" --key-file "+key)
	run(0, "", "env set shop ADDED=1"+wait)
	expect(t, "the environment after a restore", environment("shop"), values["first"], "ADDED=1")
}

// sweepAPIs searches the responses of the Docker API and of every GET route of the control API.
func (w *world) sweepAPIs(values secretValues) {
	var document struct {
		Paths map[string]map[string]struct {
			Parameters []struct {
				Name, In string
				Required bool
			}
		}
	}
	must(w.t, json.Unmarshal([]byte(getFromSocket(w.t, w.Socket(), "/openapi.json")), &document))
	firstID := func(kind string) string {
		var list []struct{ ID string }
		must(w.t, json.Unmarshal([]byte(w.run(0, kind, "ls", "-o", "json")), &list))
		return list[0].ID
	}
	arguments := map[string]string{
		"stack": "shop", "source": firstID("source"), "node": firstID("node"), "network": "shop/default", "volume": "shop/data",
		"target": "shop/web", "from": "shop/other", "to": "shop/web", "url": "https://shop.example.org",
	}
	var requests sync.WaitGroup
	for path, methods := range document.Paths {
		get, exists := methods["get"]
		if !exists {
			continue
		}
		query := url.Values{}
		for _, parameter := range get.Parameters {
			value := cmp.Or(arguments[parameter.Name], "3") // the rollout that changed a value
			if parameter.In == "path" {
				path = strings.Replace(path, "{"+parameter.Name+"}", url.PathEscape(value), 1)
			} else if parameter.Required || path == "/v1/volumes/copies" && parameter.Name == "volume" {
				query.Set(parameter.Name, value)
			}
		}
		requests.Go(func() {
			values.expectNotPrinted(w.t, "GET "+path, getFromSocket(w.t, w.Socket(), path+"?"+query.Encode()))
		})
	}
	requests.Wait()
	var docker string
	for _, path := range []string{"/services", "/tasks", "/configs", "/secrets", "/networks", "/containers/json"} {
		docker += getFromSocket(w.t, filepath.Join(w.RunDir, "docker.sock"), path)
	}
	expect(w.t, "the Docker API", docker, "DB_PASSWORD=(encrypted)")
	values.expectNotPrinted(w.t, "the Docker API", docker)
}

// getFromSocket returns the body of a response, or the first second of an endless one.
func getFromSocket(t *testing.T, socket, path string) string {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}
	response, err := client.Get("http://localhost" + path)
	if err != nil {
		t.Errorf("GET %s: %v", path, err)
		return ""
	}
	defer response.Body.Close()
	if !strings.HasSuffix(path, ".json") && response.Header.Get("Content-Type") != "application/json" {
		defer time.AfterFunc(time.Second, func() { response.Body.Close() }).Stop()
	}
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusUnprocessableEntity {
		t.Errorf("GET %s needs other arguments: %s", path, body)
	}
	return string(body)
}
