//go:build builds

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBuildKeepsItsBaseUntilRedeployPull(t *testing.T) {
	w := withBuilder(t)
	must(t, w.PushBase(t.Context(), "moving:1", "BASE=old"))
	w.wait(w.push(map[string]string{
		"shop/compose.yaml": `services:
  web:
    build: {context: ../src, additional_contexts: {library: "service:library"}}
    pre_start: [{command: [cat, /out]}]
    stop_grace_period: 1s
    ` + instant + `
  library:
    build: {dockerfile_inline: "FROM REGISTRY/moving:1"}
    deploy: {replicas: 0}
`,
		"src/Dockerfile": "FROM library\nCOPY version /\nRUN echo $BASE $(cat /version) >/out\n", "src/version": "one",
	}), 0)
	w.expectBuilt("at first", "shop/web", "old one", 2)
	w.run(0, "redeploy", "shop", "--pull", "--wait")
	w.expectBuilt("the base has not moved", "shop/web", "old one", 2)

	must(t, w.PushBase(t.Context(), "moving:1", "BASE=new"))
	w.wait(w.push(map[string]string{"src/version": "two"}), 0)
	w.expectBuilt("after a change outside the stack's directory", "shop/web", "old two", 3)
	w.run(0, "redeploy", "shop/web", "--pull", "--wait")
	w.expectBuilt("after redeploy --pull", "shop/web", "new two", 5)
	w.wait(w.push(map[string]string{"src/README.md": "Notes.\n"}), 0)
	w.expectBuilt("the new base stays", "shop/web", "new two", 5)

	must(t, w.PushBase(t.Context(), "moving:1", "BASE=newest"))
	commit := w.push(map[string]string{"src/Dockerfile": "FROM library\nRUN echo $BASE | grep newest >/out\n"})
	w.wait(commit, 2)
	w.run(0, "redeploy", "shop", "--pull")
	w.wait(commit, 0)
	w.expectBuilt("a commit that needs the newer base", "shop/web", "newest", 8)

	// A failed build is reported only by the command that started it.
	must(t, w.PushBase(t.Context(), "moving:1", "BASE=broken"))
	w.run(2, "redeploy", "shop", "--pull", "--wait")
	w.run(0, "restart", "shop", "--wait")
	w.run(0, "redeploy", "shop", "--wait")
}

func TestBuildUsesItsSiblingAndCanBeForced(t *testing.T) {
	w := withBuilder(t)
	must(t, w.PushBase(t.Context(), "library:latest", "LIBRARY=outdated"))
	w.wait(w.push(map[string]string{
		"shop/compose.yaml": `services:
  web: ` + builtWeb + `
  library:
    image: REGISTRY/library
    pull_policy: build
    build: {dockerfile_inline: "FROM REGISTRY/base:1\nENV LIBRARY=current"}
    deploy: {replicas: 0}
`,
		"shop/Dockerfile": "FROM REGISTRY/library:latest\nRUN echo $LIBRARY >/out; cat /proc/sys/kernel/random/uuid >/random\n",
	}), 0)
	w.expectBuilt("at first", "shop/web", "current", 2)
	random := func() string { return w.run(0, "exec", "shop/web", "--", "cat", "/random") }

	cached := random()
	w.run(0, "redeploy", "shop/web", "--no-cache", "--wait")
	forced := random()
	if forced == cached {
		t.Error("the step was not run again")
	}
	w.wait(w.push(map[string]string{"shop/README.md": "Notes.\n"}), 0)
	if w.expectBuilt("after the next commit", "shop/web", "current", 4); random() != forced {
		t.Error("the next commit returned to the earlier image")
	}
	w.wait(w.push(map[string]string{"shop/Dockerfile": "FROM REGISTRY/library:latest\nRUN false\n"}), 2)
	expect(t, "a commit that does not build", w.run(2, "redeploy", "shop/web", "--no-cache", "--wait"), "failed to build web")
	expect(t, "a stack without builds", w.run(1, "redeploy", "other", "--no-cache"), "no selected service is built")
}

func TestBuildFromAppliedDirectory(t *testing.T) {
	w := withBuilder(t)
	w.wait(w.push(map[string]string{"shop/compose.yaml": "services: {web: " + builtWeb + "}\n", "shop/Dockerfile": dockerfile, "shop/version": "one"}), 0)
	must(t, os.Rename(w.repo.Bare, w.repo.Bare+".away"))
	must(t, w.repo.Write(map[string]string{"shop/version": "hotfix"}))
	w.run(0, "apply", filepath.Join(w.repo.Work, "shop"), "--reason", "git is down", "--wait", "--timeout", "90s")
	w.expectBuilt("after apply", "shop/web", "hotfix", 2)

	must(t, os.Rename(w.repo.Bare+".away", w.repo.Bare))
	before := w.healthy("shop/web")
	w.wait(w.push(map[string]string{"shop/version": "hotfix"}), 0)
	w.expectBuilt("after committing the same files", "shop/web", "hotfix", 2)
	if kept(before, w.healthy("shop/web")) != 1 {
		t.Error("committing the applied files replaced the container")
	}
}

func TestBuildWaitsForApprovalAndPolicy(t *testing.T) {
	w := withBuilder(t)
	commit := w.push(map[string]string{
		"apps/shop/compose.yaml": "services: {web: " + builtWeb + "}\n", "apps/shop/Dockerfile": dockerfile, "apps/shop/version": "one",
	})
	plan := planID.FindStringSubmatch(w.wait(commit, 6))[1]
	if buildsStarted(w.run(0, "events", "-n", "1000")) > 0 {
		t.Fatal("a build started before the approval")
	}
	w.run(0, "approve", plan)
	w.wait(commit, 0)
	w.expectBuilt("after one approval", "shop/web", "one", 1)

	w.wait(w.push(map[string]string{"apps/shop/compose.yaml": "services: {web: {build: ., privileged: true}}\n", "apps/shop/version": "two"}), 4)
	w.expectBuilt("after a refusal by policy", "shop/web", "one", 1)

	expect(t, "a forbidden base image", w.wait(w.push(map[string]string{
		".gitswarm/policies/team.yaml": "registries: [registry.example.org]\n",
		"apps/shop/compose.yaml":       "services: {web: " + builtWeb + "}\n",
	}), 2), "apps/shop/Dockerfile:", "registry.example.org")
}

func TestBuildOfPreviewIsIsolatedFromProduction(t *testing.T) {
	w := withBuilder(t)
	if text, exit := w.RunWith(t.Context(), strings.NewReader("s3cr3t-token"), "secret", "set", "token"); exit != 0 {
		t.Fatal(text)
	}
	const cached = "FROM REGISTRY/base:1\nCOPY version /\nRUN --mount=type=cache,target=/c --mount=type=secret,id=token " +
		"cat /version >>/c/seen; cat /c/seen /run/secrets/token >/out || true\n"
	const withSecret = "services: {web: {build: {context: ../src, secrets: [token]}, " + instant + "}}\nsecrets: {token: {external: true}}\n"
	w.wait(w.push(map[string]string{
		"gitswarm.yaml":     "previews: {host: \"{name}.{host}\", images: [\"REGISTRY/base\"]}\n",
		"shop/compose.yaml": "services: {web: {build: ../src, x-gitswarm: {http: {host: shop.example.org, port: 8080}}, " + instant + "}}\n", "src/Dockerfile": cached, "src/version": "a",
	}), 0)
	caches := func(pattern string) int {
		found, _ := filepath.Glob(filepath.Join(w.Dir, "data", "build-cache", pattern))
		return len(found)
	}
	w.until("a copy of production's cache is ready", func() bool { return caches("[0-9a-f]*.next") == 1 })
	preview := func(want int, files map[string]string) string {
		w.propose("feature", files)
		return w.run(want, "preview", "apply", "--name", "pr-1", "--ref", "feature", "--wait", "--timeout", "90s")
	}
	expect(t, "a new preview", preview(0, map[string]string{"src/version": "b"}), "https://pr-1.shop.example.org")
	w.expectBuilt("a preview starts from production's cache", "pr-1-shop/web", "ab", 2)
	w.wait(w.push(map[string]string{"src/version": "b"}), 0)
	w.expectBuilt("production builds the same files again, and has nothing of the preview's", "shop/web", "ab", 3)

	expect(t, "another base image", preview(2, map[string]string{"src/Dockerfile": "FROM REGISTRY/app:v1\n"}), "previews.images")
	expect(t, "production's secret", preview(4, map[string]string{"shop/compose.yaml": withSecret}), "may not read the external secret token")
	w.wait(w.push(map[string]string{"shop/compose.yaml": withSecret, "src/version": "c"}), 0)
	w.expectBuilt("production reads its secret", "shop/web", "abcs3cr3t-token", 5)

	w.propose("copycat", map[string]string{"shop/compose.yaml": "services: {web: {build: ../src, " + instant + "}}\n"})
	w.run(0, "preview", "apply", "--name", "pr-2", "--ref", "copycat", "--wait", "--timeout", "90s")
	w.expectBuilt("a preview repeats the step that had the secret", "pr-2-shop/web", "c", 6)

	w.until("both previews have a cache", func() bool { return caches("*.preview") == 2 })
	w.run(0, "preview", "rm", "pr-1")
	w.until("a removed preview has no cache", func() bool { return caches("*.preview") == 1 })
}
