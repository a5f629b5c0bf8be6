package compose

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/swarm"
)

const spelledService = "-- shop/compose.yaml --\nvolumes: {data: {}}\nservices:\n  web:\n    image: example/web:1.4\n    expose: [80]\n"

// sameMeaning checks that a key gives the same stack with each spelling of a value.
func sameMeaning(t *testing.T, keys []string, groups ...[]string) {
	t.Helper()
	w := newWorker(t)
	for _, key := range keys {
		for _, spellings := range groups {
			var want swarm.Stack
			for i, spelling := range spellings {
				project, tree, _ := story(txtar.Parse(fmt.Appendf(nil, spelledService+key+"\n", spelling)))
				loaded, err := w.load(t.Context(), tree, project)
				if err != nil {
					t.Errorf(key+": %v", spelling, err)
					continue
				}
				for j := range loaded.Stack.Services {
					loaded.Stack.Services[j].Task.Labels = nil // they keep their spelling
				}
				if i == 0 {
					want = loaded.Stack
				} else if !reflect.DeepEqual(loaded.Stack, want) {
					t.Errorf(key+" differs from %s", spelling, spellings[0])
				}
			}
		}
	}
}

func TestAllBooleanKeysAcceptTheSameSpellings(t *testing.T) {
	const own, data = "    x-gitswarm: ", "    volumes: [data:/data]\n"
	sameMeaning(t, []string{
		own + "{kv: %s}", own + "{allow: [], published: %s}", own + "{reversible: %[1]s, overlap: %[1]s}",
		own + "{http: a.test, canary: %[1]s, rollback_on_errors: %[1]s}", own + "{update: {commit: %[1]s, backup: %[1]s}}",
		own + "{http: {host: a.test, path: /a, redirect: %[1]s, sticky: %[1]s, strip_prefix: %[1]s, maintenance: %[1]s}}",
		data + own + "{standby: %[1]s, backup: {incremental: %[1]s}}",
		"x-gitswarm: {kv: %[1]s, http: %[1]s}", "networks: {default: {x-gitswarm: {encrypt: %s}}}",
		"    labels: [traefik.enable=%s, 'traefik.http.routers.a.rule=Host(`a.test`)']",
	}, []string{"true", "True", "yes"}, []string{"false", "FALSE", "off"})
	sameMeaning(t, []string{data + own + "{update: %[1]s, failover: %[1]s, backup: {verify: %[1]s}}"}, []string{"false", "no", "n", "0"})
}

func TestAllDurationKeysAcceptTheSameUnits(t *testing.T) {
	const own, data = "    x-gitswarm: ", "    volumes: [data:/data]\n"
	sameMeaning(t, []string{
		own + "{progress_deadline: %[1]s, canary: {duration: %[1]s}, http: {host: a.test, timeout: %[1]s, idle_timeout: %[1]s}}",
		own + "{update: {min_age: %[1]s, interval: %[1]s}}",
		data + own + "{standby: {interval: %[1]s}, backup: {timeout: %[1]s, verify: %[1]s}}",
	}, []string{"24h", "1d", "0.5d12h"})
	sameMeaning(t, []string{data + own + "{backup: {keep: %s}}"}, []string{"14d", "2w"})
	sameMeaning(t, []string{own + "{http: {host: a.test, max_body: %s}}"}, []string{"1536k", "1.5m", "1536 KiB"})
}

func TestNearMissOfTheExtensionKeyIsWarnedAbout(t *testing.T) {
	w := newWorker(t)
	for key, want := range map[string]bool{
		"x-gitswam": true, "x-git-swarm": true, "x-Gitswarm": true, "x-gitsawrm": true, "x-gitswarm.http": true,
		"x-gitswarm-db": false, "x-swarm": false, "x-logging": false,
	} {
		text := "    ports: [{target: 80, KEY: {}}]\n    KEY: {}\nKEY: {}\nnetworks: {default: {KEY: {}}}\n"
		project, tree, _ := story(txtar.Parse([]byte(spelledService + strings.ReplaceAll(text, "KEY", key))))
		loaded, err := w.load(t.Context(), tree, project)
		if err != nil {
			t.Fatal(err)
		}
		warnings := slices.DeleteFunc(loaded.Findings, func(f swarm.Finding) bool { return f.Class != swarm.Warned || !strings.HasSuffix(f.Rule, key) })
		if want && len(warnings) != 4 || !want && len(warnings) > 0 {
			t.Errorf("%s: got the warnings %v", key, warnings)
		}
	}
}
