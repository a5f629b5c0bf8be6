package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckoutWithEncryptedFilesIsDeployedAfterAFailedInit(t *testing.T) {
	w := begin(t, map[string]string{"shop/compose.yaml": web("v1", 0)})
	home := t.TempDir()
	inCheckout := func(args ...string) {
		t.Helper()
		cmd := w.command(t.Context(), args...)
		cmd.Dir = filepath.Join(w.repo.Work, "shop")
		cmd.Env = append(cmd.Environ(), "XDG_CONFIG_HOME="+home, "VISUAL=sed -i s/first/second/")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("gitswarm %v: %v\n%s", args, err, out)
		}
	}
	w.run(0, "leave", "--force")
	pool := "--address-pool=" + addressPool(t) // refused if a cluster exists
	expect(t, "failed init", w.run(1, "init", pool, "--repo", home), "no cluster was created")
	inCheckout("init", pool, "--repo", ".", "--yes")

	must(t, w.repo.Write(map[string]string{"shop/app.env": "TOKEN=first-token\n", "shop/key.age": "first-key"}))
	inCheckout("secret", "encrypt", "app.env", "key.age")
	inCheckout("secret", "edit", "app.env")
	inCheckout("secret", "edit", "key.age", "--replace")
	for _, name := range []string{"app.env", "key.age"} {
		if data, err := os.ReadFile(filepath.Join(w.repo.Work, "shop", name)); err != nil || strings.Contains(string(data), "second-") {
			t.Fatalf("%s is not encrypted: %v", name, err)
		}
	}
	w.wait(w.push(map[string]string{"shop/compose.yaml": `services:
  web: {image: "REGISTRY/app:v1", stop_grace_period: 1s, env_file: app.env, secrets: [key], ` + instant + `}
secrets: {key: {file: key.age}}
`}), 0)
	expect(t, "the secret", w.in("shop/web", "cat", "/run/secrets/key"), "second-key")
	expect(t, "the environment", w.in("shop/web", "cat", "/proc/self/environ"), "TOKEN=second-token")
}
