package e2e

import (
	"maps"
	"strings"
	"testing"
)

func TestStagingIsAddedAndPromotedWithoutDisturbingProduction(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": `services:
  web:
    image: REGISTRY/app:${TAG:-v1}
    environment: {PASSWORD: "${PASSWORD:-none}"}
    volumes: [data:/data]
    deploy: {update_config: {monitor: 0s}}
volumes: {data: {}}
`})
	before := w.healthy("shop/web")
	w.wait(w.push(map[string]string{"gitswarm.yaml": `environments:
  production:
    stacks: [{path: shop, variables: {TAG: v1}}]
  staging:
    stacks: [{path: shop, name: shop-staging, variables: {TAG: v2}}]
`}), 0)
	w.run(0, "source", "add", "--env", "staging", "--yes", "--wait")
	if after := w.healthy("shop/web"); len(after) != 1 || !maps.Equal(before, after) {
		t.Errorf("production ran %v and now runs %v", before, after)
	}
	expect(t, "status", w.run(0, "status", "shop"), "shop in production")
	expect(t, "plan", w.run(0, "plan", "--env", "staging"), "in staging changes nothing")
	expect(t, "plan without --env", w.run(0, "plan", "--exit-code"), "in production changes nothing", "in staging changes nothing")
	if events := w.run(0, "events", "--env", "staging"); !strings.Contains(events, "[staging]") || strings.Contains(events, "[production]") {
		t.Errorf("events of staging:\n%s", events)
	}

	promote := strings.Fields("promote shop --from staging --to production --wait --timeout 90s")
	w.run(0, promote...)
	expect(t, "ps", w.run(0, "ps", "--env", "production", "-o", "json"), "app:v2@sha256:")
	expect(t, "second promotion", w.run(0, promote...), "nothing to promote")

	w.run(0, "source", "rm", "--env", "staging")
	expect(t, "status", w.run(0, "status", "shop-staging"), "detached")
	for _, verb := range []string{"resume", "retry"} {
		expect(t, verb, w.run(1, verb, "shop-staging"), "its source was removed")
	}
	expect(t, "env set", w.run(6, "env", "set", "shop-staging", "PASSWORD=new", "--wait"), "not deployed")
	w.run(0, "source", "add", "--env", "staging", "--yes", "--wait")
	expect(t, "env ls", w.run(0, "env", "ls", "-o", "json"), `"deployed": true`)
	expect(t, "purge", w.run(1, "source", "rm", "--env", "staging", "--purge"), "shop-staging/data")
	w.run(0, "source", "rm", "--env", "staging", "--purge", "--yes")
	if left := w.run(0, "status") + w.run(0, "env", "ls"); strings.Contains(left, "shop-staging") {
		t.Errorf("staging is left:\n%s", left)
	}
}
