package e2e

import (
	"strings"
	"testing"
)

// builtWeb is a service that is built from its stack's directory.
const builtWeb = "{build: ., stop_grace_period: 1s, " + instant + "}"

// dockerfile writes the file "version" to /out. The build fails if that file says "broken", and
// hangs if it says "hang".
const dockerfile = `FROM REGISTRY/base:1 AS build
COPY version /version
RUN echo "compiling $(cat /version)"; ! grep -q broken /version && if grep -q hang /version; then sleep 600; fi
FROM REGISTRY/base:1
COPY --from=build /version /out
`

// withBuilder is settled for tests that build. Its first commit has only the stack "other".
func withBuilder(t *testing.T) *world {
	t.Helper()
	must(t, shared.InstallBuilder(t.Context()))
	must(t, shared.PushBase(t.Context(), "base:1"))
	return settled(t, otherStack("v1"))
}

func otherStack(tag string) map[string]string {
	return map[string]string{"other/compose.yaml": "services: {web: {image: \"REGISTRY/app:" + tag + "\", stop_grace_period: 1s, " + instant + "}}\n"}
}

// buildsStarted counts the builds in the output of `gitswarm events`.
func buildsStarted(events string) (n int) {
	for line := range strings.Lines(events) {
		if strings.Contains(line, "build of ") && strings.HasSuffix(line, " started\n") {
			n++
		}
	}
	return n
}

// expectBuilt checks /out in a service's container, and how many builds have started so far.
func (w *world) expectBuilt(when, service, content string, builds int) {
	w.t.Helper()
	if got := w.run(0, "exec", service, "--", "cat", "/out"); strings.TrimSpace(got) != content {
		w.t.Fatalf("%s: %s has %q, want %q", when, service, got, content)
	}
	if got := buildsStarted(w.run(0, "events", "-n", "1000")); got != builds {
		w.t.Fatalf("%s: %d builds have started, want %d", when, got, builds)
	}
}

func TestPushBuildsOnlyWhatChanged(t *testing.T) {
	w := withBuilder(t)
	version := func(text string) map[string]string { return map[string]string{"shop/version": text} }
	compose := "services: {web: " + builtWeb + ", worker: " + builtWeb + "}\n"
	w.wait(w.push(map[string]string{"shop/compose.yaml": compose, "shop/Dockerfile": dockerfile, "shop/version": "one"}), 0)
	w.expectBuilt("two services share a build", "shop/worker", "one", 1)

	before := w.healthy("shop/web")
	w.wait(w.push(map[string]string{"shop/README.md": "A shop.\n", "shop/compose.yaml": compose + "# a comment\n"}), 0)
	w.propose("feature", version("planned"))
	expect(t, "the plan", w.run(0, "plan", "feature"), "files in its build context changed", "shares the build of web")
	w.expectBuilt("after a README commit and a plan", "shop/web", "one", 1)

	expect(t, "a failed build", w.wait(w.push(version("broken")), 2), "shop/Dockerfile:3", "RUN echo")
	expect(t, "the stored log", w.run(0, "logs", "--build", "shop/web"), "compiling broken")
	w.wait(w.push(map[string]string{"shop/README.md": "Still a shop.\n"}), 2)
	w.expectBuilt("a failed build is not repeated", "shop/web", "one", 2)
	w.run(2, "retry", "shop", "--wait")
	w.expectBuilt("after a retry", "shop/web", "one", 3)

	w.push(version("hang"))
	w.until("the live log shows the step's output", func() bool {
		log, _ := w.Run(t.Context(), "logs", "--build", "shop/web") // fails until the build is queued
		return strings.Contains(log, "compiling hang")
	})
	w.wait(w.push(otherStack("v2")), 0)
	if kept(before, w.healthy("shop/web")) != 1 {
		t.Fatal("a container was replaced although no build succeeded")
	}
	w.wait(w.push(version("two")), 0)
	w.expectBuilt("a newer commit cancels the build", "shop/web", "two", 5)

	w.wait(w.push(version("one")), 0)
	w.expectBuilt("after a revert", "shop/web", "one", 5)
	w.run(0, "rollback", "shop", "--wait")
	w.expectBuilt("after a rollback", "shop/web", "two", 5)
}
