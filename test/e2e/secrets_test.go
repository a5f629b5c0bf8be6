package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"filippo.io/age"
)

// TestSecretRotationReplacesTasksAndRollsBack checks that a changed secret replaces only the tasks
// that use it, and that a rollback restores the previous value.
func TestSecretRotationReplacesTasksAndRollsBack(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick)})
	key := recipient(t, w.run(0, "secret", "recipient"))
	first, second, third := random(), random(), random()
	compose := func(tag string) string {
		return fmt.Sprintf(`services:
  api: {image: "REGISTRY/app:v1", stop_grace_period: 1s, secrets: [token], %[2]s}
  web: {image: "REGISTRY/app:%[1]s", stop_grace_period: 1s, depends_on: [api], deploy: {%[3]s}}
secrets: {token: {file: token.age}}
`, tag, instant, monitored(tag))
	}
	w.wait(w.push(map[string]string{"shop/compose.yaml": compose("v1"), "shop/token.age": encryptAge(t, key, first)}), 0)
	api, other := w.healthy("shop/api"), w.healthy("shop/web")

	w.wait(w.push(map[string]string{"shop/token.age": encryptAge(t, key, second)}), 0)
	if kept(api, w.healthy("shop/api")) != 0 || kept(other, w.healthy("shop/web")) != 1 {
		t.Errorf("rotation kept %d tasks that use the secret (want 0) and %d that do not (want 1)", kept(api, w.healthy("shop/api")), kept(other, w.healthy("shop/web")))
	}
	expect(t, "the secret after its rotation", w.in("shop/api", "cat", "/run/secrets/token"), second)

	api = w.healthy("shop/api")
	w.wait(w.push(map[string]string{"shop/token.age": encryptAge(t, key, second)}), 0)
	if kept(api, w.healthy("shop/api")) != 1 {
		t.Error("re-encrypting the same content replaced a task")
	}

	w.wait(w.push(map[string]string{"shop/compose.yaml": compose("exits-at-once"), "shop/token.age": encryptAge(t, key, third)}), 2)
	expect(t, "the secret after a rollback", w.in("shop/api", "cat", "/run/secrets/token"), second)
	for _, image := range w.healthy("shop/web") {
		if !strings.HasSuffix(image, "app:v1") {
			t.Errorf("the service with the bad image runs %s, want v1", image)
		}
	}
}

// TestSecretErrorsIncludeRemedy deploys one stack per kind of mistake.
func TestSecretErrorsIncludeRemedy(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick)})
	key := recipient(t, w.run(0, "secret", "recipient"))
	otherIdentity, err := age.GenerateX25519Identity()
	must(t, err)
	pgp, err := os.ReadFile("../../gitsync/sops/testdata/pgp.yaml")
	must(t, err)
	files := map[string]string{}
	for stack, content := range map[string]string{
		"stranger": encryptSOPS(t, otherIdentity.Recipient().String(), "TOKEN", random()),
		"changed":  strings.Replace(encryptSOPS(t, key, "TOKEN", random()), "lastmodified=2026", "lastmodified=2025", 1),
		"pgp":      string(pgp),
	} {
		files[stack+"/token"] = content
		files[stack+"/compose.yaml"] = "services: {web: {image: \"REGISTRY/app:v1\", secrets: [token]}}\nsecrets: {token: {file: token}}\n"
	}
	files["missing/compose.yaml"] = "services: {web: {image: \"REGISTRY/app:v1\", secrets: [absent]}}\nsecrets: {absent: {external: true}}\n"
	w.push(files)
	for stack, want := range map[string]string{
		"stranger": "stranger/token is encrypted by sops, but not for the cluster; run `gitswarm secret encrypt FILE --recipient KEY`",
		"changed":  "changed/token was changed after sops encrypted it; restore it from git",
		"pgp":      "pgp/token is encrypted by sops only for PGP and AWS KMS; add the output of `gitswarm secret recipient`",
		"missing":  "provide secret absent to service web: not set; run `gitswarm secret set absent < FILE`",
	} {
		w.until("status reports for "+stack+": "+want, func() bool { return strings.Contains(w.run(0, "status", "-a"), want) })
	}

	for content, want := range map[string]string{
		"":                           "the secret is empty",
		strings.Repeat("x", 600_000): "size of 600000 bytes exceeds the limit of 512000",
	} {
		output, exit := w.RunWith(t.Context(), strings.NewReader(content), "secret", "set", "absent")
		expect(t, "secret set error", output, want)
		if exit != 1 {
			t.Errorf("secret set: exit %d, want 1\n%s", exit, output)
		}
	}
	const withNewline = "with a line end\n"
	if output, exit := w.RunWith(t.Context(), strings.NewReader(withNewline), "secret", "set", "absent"); exit != 0 {
		t.Fatalf("secret set: exit %d\n%s", exit, output)
	}
	w.until("the waiting stack runs", func() bool { return len(w.healthy("missing/web")) == 1 })
	if size := w.in("missing/web", "stat", "/run/secrets/absent"); !strings.Contains(size, fmt.Sprintf(" %d ", len(withNewline))) {
		t.Errorf("the container has %s, want %d bytes", size, len(withNewline))
	}
}

func TestKeyRotationKeepsContainersAndListsOldFiles(t *testing.T) {
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick)})
	oldKey := recipient(t, w.run(0, "secret", "recipient"))
	w.wait(w.push(map[string]string{
		"shop/compose.yaml": "services: {web: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, env_file: app.env, " + instant + "}}\n",
		"shop/app.env":      encryptSOPS(t, oldKey, "TOKEN", random()),
	}), 0)
	before := w.healthy("shop/web")

	output := w.run(0, "secret", "rotate-key")
	expect(t, "rotate-key output", output, oldKey, ":shop/app.env", "gitswarm secret encrypt FILE --recipient age1")
	key := recipient(t, output)
	if key == oldKey {
		t.Fatal("the key is the same after its rotation")
	}

	value := random()
	must(t, w.repo.Write(map[string]string{"shop/app.env": encryptSOPS(t, key, "TOKEN", value)}))
	plan := w.run(0, "plan", w.repo.Work)
	expect(t, "the plan of a changed secret", plan, "replace")
	secretValues{"an env_file": value}.expectNotPrinted(t, "gitswarm plan", plan)
	if kept(before, w.healthy("shop/web")) != 1 {
		t.Error("key rotation replaced a container")
	}

	w.wait(w.push(map[string]string{}), 0)
	expect(t, "the environment encrypted with the new key", w.in("shop/web", "cat", "/proc/1/environ"), value)
}
