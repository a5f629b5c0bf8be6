package e2e

import (
	"testing"
)

// TestStacksOfAPreviewReachEachOther uses a cluster network in one direction and a stack's network
// in the other, with an allow list and the DNS names that include the stack.
func TestStacksOfAPreviewReachEachOther(t *testing.T) {
	files := func(tag string) map[string]string {
		app := `image: "REGISTRY/app:` + tag + `", stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}}`
		return map[string]string{
			"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\nnetworks: [{name: shared}]\n",
			"data/compose.yaml": `services:
  store: {` + app + `, networks: [shared], x-gitswarm: {allow: [shop/web]}}
  sync: {` + app + `, networks: [shop_default]}
networks: {shared: {external: true}, shop_default: {external: true}}
`,
			"shop/compose.yaml": "services: {web: {" + app + ", networks: [default, shared]}}\nnetworks: {shared: {external: true}}\n",
		}
	}
	w := settled(t, files("v1"))
	w.propose("feature", files("v2"))
	apply := []string{"preview", "apply", "--name", "pr-42", "--ref", "feature", "--wait", "--timeout", "90s"}
	w.run(0, apply...)
	for name, from := range map[string]string{"store": "shop/web", "data_store": "shop/web", "web.shop": "data/sync"} {
		url := "http://" + name + ":8080/"
		expect(t, name+" in the preview", w.in("pr-42-"+from, "get", url), "v2")
		expect(t, name+" in production", w.in(from, "get", url), "v1")
	}
	w.run(0, "preview", "rm", "pr-42")
	w.waitPreviewGone("pr-42")

	expect(t, "a preview of one stack", w.run(0, append(apply, "--stack", "shop")...), "cannot reach data")
	w.run(0, append(apply, "--stack", "data")...)
	expect(t, "a stack added later", w.in("pr-42-shop/web", "get", "http://store:8080/"), "v2")
}
