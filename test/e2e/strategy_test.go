package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// counted samples how many of the app's containers there are until the function
// returned is called, which says the fewest and the most. Two looks in a row have to
// agree: one alone misses those that end or start while it lasts. On busy cores they
// seldom do, and say less; the stories of reconciler have each step.
func counted(t *testing.T, w *world, initial int) (stop func() (fewest, most int)) {
	t.Helper()
	last := w.untilContainers(initial)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan [2]int, 1)
	go func() {
		seen := [2]int{initial, initial}
		for ctx.Err() == nil {
			now := containers(t, w)
			if slices.Equal(now, last) {
				seen[0], seen[1] = min(seen[0], len(now)), max(seen[1], len(now))
			}
			last = now
			pause(t, 15*time.Millisecond)
		}
		done <- seen
	}()
	return func() (int, int) {
		cancel()
		seen := <-done
		return seen[0], seen[1]
	}
}

func TestStartFirstNeverHasFewerHealthyThanReplicas(t *testing.T) {
	port := freePorts(t, 1)[0]
	stack := func(tag string) map[string]string {
		return map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: REGISTRY/app:%s
    stop_grace_period: 2s
    ports: ["%d:8080"]
    environment: {APP_SLOW_START: 300ms}
    healthcheck: {test: ["CMD", "/app", "health"], interval: 5s, start_period: 10s, start_interval: 300ms}
    deploy: {replicas: 3, update_config: {order: start-first, monitor: 0s}}
`, tag, port)}
	}
	w := settled(t, stack("v1"))

	visits := w.Visit(t.Context(), port)
	count := counted(t, w, 3)
	w.wait(w.push(stack("v2")), 0)
	w.until("the old ones are gone", func() bool { return len(containers(t, w)) == 3 })
	fewest, most := count()
	answered, failed, first := visits.Leave()

	if fewest < 3 || most > 5 { // three, a new one, and one that was asked to go
		t.Errorf("there were %d to %d containers, want 3 to 5", fewest, most)
	}
	if failed > 0 || answered < 10 {
		t.Errorf("%d requests were answered, %d failed; the first: %v", answered, failed, first)
	}
}

func TestAProgramThatListensLateGetsNoRequestsBefore(t *testing.T) {
	port := freePorts(t, 1)[0]
	stack := func(tag string) map[string]string {
		return map[string]string{"shop/compose.yaml": web(tag, 2, quick) + fmt.Sprintf(`    ports: ["%d:8080"]
    environment: {APP_SLOW_START: 1s}
`, port)}
	}
	w := settled(t, stack("v1"))

	visits := w.Visit(t.Context(), port)
	w.wait(w.push(stack("v2")), 0)
	if answered, failed, first := visits.Leave(); failed > 0 || answered < 10 {
		t.Errorf("%d requests were answered, %d failed; the first: %v", answered, failed, first)
	}
}

func TestParallelismFailureActionsAndGroupsAreHeeded(t *testing.T) {
	w := settled(t, map[string]string{"two/compose.yaml": web("v1", 6, "      update_config: {monitor: 200ms, parallelism: 2}\n")})
	count := counted(t, w, 6)
	w.wait(w.push(map[string]string{"two/compose.yaml": web("v2", 6, "      update_config: {monitor: 200ms, parallelism: 2}\n")}), 0)
	if fewest, most := count(); fewest < 4 || most > 6 {
		t.Errorf("parallelism 2: there were %d to %d of 6 containers, want 4 to 6", fewest, most)
	}

	const pausing = "      update_config: {monitor: " + untilItFails + ", failure_action: pause}\n"
	w.wait(w.push(map[string]string{"two/compose.yaml": web("v2", 2, quick)}), 0)
	before := w.healthy("two/web")
	bad := w.push(map[string]string{"two/compose.yaml": web("exits-at-once", 2, pausing)})
	expect(t, "the paused rollout", w.wait(bad, 2), "paused", "exited 7")
	if kept(before, w.healthy("two/web")) != 1 {
		t.Errorf("a paused rollout left %d of 2 replicas alone, want 1", kept(before, w.healthy("two/web")))
	}
	w.wait(w.push(map[string]string{"two/compose.yaml": web("v3", 2, quick)}), 0)

	w.push(map[string]string{"two/compose.yaml": web("exits-at-once", 2, "      update_config: {monitor: 200ms, failure_action: continue}\n      restart_policy: {delay: 1s}\n")})
	w.until("a rollout that continues replaces all", func() bool {
		touched := map[int]bool{}
		for _, task := range w.tasks("two") {
			if strings.HasSuffix(task.Image, "exits-at-once") && task.State == "failed" {
				touched[task.Slot] = true
			}
		}
		return len(touched) == 2
	})

	groups := func(tag, bad string) map[string]string {
		return map[string]string{"two/compose.yaml": fmt.Sprintf(`services:
  web: {image: "REGISTRY/app:%s", stop_grace_period: 1s, x-gitswarm: {rollback_group: front}, %s}
  api: {image: "REGISTRY/app:%s", stop_grace_period: 1s, depends_on: [web], %s}
  job: {image: "REGISTRY/app:%s", stop_grace_period: 1s, depends_on: [web], deploy: {%s}}
`, tag, instant, tag, instant, bad, monitored(bad))}
	}
	w.wait(w.push(groups("v1", "v1")), 0)
	w.wait(w.push(groups("v2", "exits-at-once")), 2)
	for service, tag := range map[string]string{"two/web": "v2", "two/api": "v1", "two/job": "v1"} {
		w.until(service+" runs "+tag, func() bool {
			for _, image := range w.healthy(service) {
				return strings.HasSuffix(image, ":"+tag)
			}
			return false
		})
	}
}

func TestOperatorsScaleRestartRedeploySuspendRollBackAndRetry(t *testing.T) {
	stack := func(tag, other string, replicas int) map[string]string {
		return map[string]string{"shop/compose.yaml": web(tag, replicas, quick) + "  other: {image: \"REGISTRY/app:v1\", environment: {ROUND: \"" + other + "\"}, stop_grace_period: 1s, " + instant + "}\n"}
	}
	w := settled(t, stack("v1", "1", 2))
	images := func(service string) (tags []string) {
		for _, image := range w.healthy(service) {
			tags = append(tags, image[strings.LastIndex(image, ":")+1:])
		}
		slices.Sort(tags)
		return tags
	}

	before := w.healthy("shop/web")
	w.run(0, "scale", "shop/web=4", "--wait")
	if got := w.healthy("shop/web"); len(got) != 4 || kept(before, got) != 2 {
		t.Errorf("scaled to %d replicas with %d of the old ones, want 4 and 2", len(got), kept(before, got))
	}
	w.wait(w.push(stack("v1", "2", 2)), 0)
	if got := len(w.healthy("shop/web")); got != 4 {
		t.Errorf("a change of another service left %d replicas, want the operator's 4", got)
	}
	w.wait(w.push(stack("v2", "2", 3)), 0)
	w.until("a revision that changes the service ends the scale", func() bool { return fmt.Sprint(images("shop/web")) == "[v2 v2 v2]" })

	before, other := w.healthy("shop/web"), w.healthy("shop/other")
	count := counted(t, w, 4)
	w.run(0, "restart", "shop/web", "--wait")
	if fewest, most := count(); fewest < 3 || most > 4 {
		t.Errorf("a restart had %d to %d of 4 containers running, want one at a time", fewest, most)
	}
	if after := w.healthy("shop/web"); len(after) != 3 || kept(before, after) != 0 || kept(other, w.healthy("shop/other")) != 1 {
		t.Errorf("a restart left %d of 3 replicas, and has %d", kept(before, after), len(after))
	}

	must(t, shared.PushApp("moving", "APP_VERSION=first"))
	w.wait(w.push(stack("moving", "2", 1)), 0)
	must(t, shared.PushApp("moving", "APP_VERSION=second"))
	before = w.healthy("shop/web")
	w.wait(w.push(map[string]string{"shop/compose.yaml": stack("moving", "3", 1)["shop/compose.yaml"] + "# a comment\n"}), 0)
	if kept(before, w.healthy("shop/web")) != 1 {
		t.Error("a tag that moved replaced a replica without being asked")
	}
	w.run(0, "redeploy", "shop/web", "--pull", "--wait")
	expect(t, "after redeploy --pull", w.in("shop/web", "get", "http://127.0.0.1:8080/"), "hello from second")

	w.run(0, "suspend", "shop", "--reason", "stocktaking")
	held := w.push(stack("v3", "3", 1))
	expect(t, "a suspended stack", w.wait(held, 6), "stocktaking")
	expect(t, "it still runs", w.in("shop/web", "get", "http://127.0.0.1:8080/"), "hello from second")
	w.run(0, "resume", "shop")
	w.wait(held, 0)
	expect(t, "after resume", w.in("shop/web", "get", "http://127.0.0.1:8080/"), "hello from v3")

	w.run(0, "rollback", "shop", "--wait")
	expect(t, "after a rollback by hand", w.in("shop/web", "get", "http://127.0.0.1:8080/"), "hello from second")
	expect(t, "status", w.run(0, "status", "-a"), "retry")
	w.run(0, "retry", "shop", "--wait")
	expect(t, "after a retry", w.in("shop/web", "get", "http://127.0.0.1:8080/"), "hello from v3")
	expect(t, "history", w.run(0, "history", "shop"), "healthy", held[:7])
}

func TestANewerCommitFreesAStuckRolloutAndRemovalsComeLast(t *testing.T) {
	stack := func(tag, more, rest string) map[string]string {
		return map[string]string{"shop/compose.yaml": web(tag, 2, quick) + more + rest}
	}
	const rest = "  a: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n  b: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n" +
		"  c: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n  d: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n"
	const gone = "  gone: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n"
	w := settled(t, stack("v1", "", rest+gone))

	before := w.healthy("shop/web")
	stuck := w.push(stack("never-healthy", "    healthcheck: {test: [\"CMD\", \"/app\", \"health\"], interval: 200ms, start_period: 10m, start_interval: 200ms}\n", rest+gone))
	w.until("the rollout is stuck", func() bool {
		return slices.ContainsFunc(w.tasks("shop"), func(task task) bool { return task.State == "starting" })
	})
	w.wait(w.push(stack("v2", "", rest+gone)), 0)
	expect(t, "the stuck revision", w.wait(stuck, 5), "superseded")
	if kept(before, w.healthy("shop/web")) != 0 || len(w.healthy("shop/web")) != 2 {
		t.Error("the fixing commit did not replace both replicas")
	}

	old := w.healthy("shop/gone")
	removing := w.push(stack("v3", "", rest))
	early := false
	w.until("the removed service is stopped", func() bool {
		there := kept(old, w.healthy("shop/gone")) == 1
		replaced := 0
		for _, image := range w.healthy("shop/web") {
			if strings.HasSuffix(image, ":v3") {
				replaced++
			}
		}
		early = early || !there && replaced < 2
		return !there
	})
	if early {
		t.Error("a service that the commit removed was stopped before the rest was healthy")
	}
	w.wait(removing, 0)
}

func TestARenamedStackAsksNobodyAndKeepsItsVolumes(t *testing.T) {
	text := func(more, volumes string) string {
		return more + "services:\n  db: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n" + volumes
	}
	const volumes = "  keeper: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, volumes: [\"files:/files\"], " + instant + "}\nvolumes: {files: {}}\n"
	w := settled(t, map[string]string{"old/compose.yaml": text("", ""), "data/compose.yaml": text("", volumes)})

	w.wait(w.push(map[string]string{"old/compose.yaml": "", "new/compose.yaml": text("x-gitswarm: {was: old}\n", "")}), 0)
	w.until("the stack has its new name alone", func() bool {
		return len(w.healthy("new/db")) == 1 && !strings.Contains(w.run(0, "status", "-a"), "old ")
	})

	w.in("data/keeper", "write", "/files/rows", "66")
	w.wait(w.push(map[string]string{"data/compose.yaml": "", "moved/compose.yaml": text("x-gitswarm: {was: data}\n", volumes)}), 0)
	expect(t, "the volume of the renamed stack", w.in("moved/keeper", "cat", "/files/rows"), "66")
}

// TestTwoContainersNeverWriteOneVolume replaces a service that keeps files, and whose
// order would have two of its containers write them at once.
func TestTwoContainersNeverWriteOneVolume(t *testing.T) {
	stack := func(tag, more string) map[string]string {
		return map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  db:
    image: REGISTRY/app:%s
    stop_grace_period: 2s
    volumes: ["data:/data"]
    deploy: {update_config: {order: start-first, monitor: 1s}}%s
volumes: {data: {}}
`, tag, more)}
	}
	w := settled(t, stack("v1", ""))
	w.in("shop/db", "write", "/data/rows", "66")
	expect(t, "the warning", w.run(0, "status", "shop"), "two containers would write to volume data at the same time", "overlap: true")

	count := counted(t, w, 1)
	w.wait(w.push(stack("v2", "")), 0)
	if _, most := count(); most != 1 { // the moment without any may fall between two looks
		t.Errorf("there were %d containers at the most, want 1", most)
	}
	expect(t, "what it had written", w.in("shop/db", "cat", "/data/rows"), "66")

	count = counted(t, w, 1)
	commit := w.push(stack("v3", `
    x-gitswarm: {overlap: true}
    healthcheck: {test: [CMD, /app, cat, /data/ready], start_period: 10m, start_interval: 200ms}`))
	w.untilContainers(2) // the overlap lasts until the new container is healthy
	w.in("shop/db", "write", "/data/ready", "yes")
	w.wait(commit, 0)
	if fewest, most := count(); fewest != 1 || most > 2 {
		t.Errorf("with overlap: true there were %d to %d containers, want 1 to 2", fewest, most)
	}
}
