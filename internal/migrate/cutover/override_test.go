package cutover

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestMain also serves as the entry point of the subprocess that loads Compose files.
func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	ramdisk.UseForTempFiles()
	os.Exit(m.Run())
}

// TestOverrideStopsAllServices checks that gitswarm runs no replicas while the stack is in Docker,
// whatever the stack's own Compose files specify.
func TestOverrideStopsAllServices(t *testing.T) {
	const web = "services: {web: {image: nginx, scale: 2, ports: [\"80:80\"]}}\n"
	for name, files := range map[string]map[string]string{
		"no override":                       {"shop/compose.yaml": web},
		"replicas":                          {"shop/compose.yaml": "services: {web: {image: nginx, deploy: {replicas: 2}}}\n"},
		"both":                              {"shop/compose.yaml": "services: {web: {image: nginx, scale: 2, deploy: {replicas: 2}}}\n"},
		"global mode":                       {"shop/compose.yaml": "services: {web: {image: nginx, deploy: {mode: global}}}\n"},
		"implicit override file":            {"shop/compose.yaml": "services: {web: {image: nginx}}\n", "shop/docker-compose.override.yml": "services: {web: {scale: 2}}\n"},
		"files list":                        {"shop/compose.yaml": "services: {web: {image: nginx}}\nx-gitswarm: {files: [prod.yaml]}\n", "shop/prod.yaml": web},
		"files scalar":                      {"shop/compose.yaml": "services: {web: {image: nginx}}\nx-gitswarm: {files: prod.yaml}\n", "shop/prod.yaml": web},
		"override tag":                      {"shop/compose.yaml": "services:\n  web: {image: nginx, ports: [\"80:80\"]}\n", "shop/compose.override.yaml": "services: {web: {scale: 2, ports: !override [\"81:80\"]}}\n"},
		"empty x-gitswarm":                  {"shop/compose.yaml": web + "x-gitswarm:\n"},
		"empty files":                       {"shop/compose.yaml": web + "x-gitswarm:\n  files:\n"},
		"YAML alias":                        {"shop/compose.yaml": "x-common: &common {files: [prod.yaml]}\nx-gitswarm: *common\nservices: {web: {image: nginx}}\n", "shop/prod.yaml": web},
		"cron job":                          {"shop/compose.yaml": "services: {web: {image: nginx, x-gitswarm: {schedule: \"* * * * *\", time_zone: UTC, concurrency: allow}}}\n"},
		"files outside the stack directory": {"shop/compose.yaml": "services: {web: {image: nginx, scale: 2, env_file: ../common.env, volumes: [\"../shared/conf:/conf:ro\"]}}\n", "common.env": "A=b\n", "shared/conf/a": "a"},
	} {
		t.Run(name, func(t *testing.T) {
			m := migration{stack: "shop", dir: t.TempDir()}
			for file, text := range files {
				writeFile(t, filepath.Join(m.dir, file), text)
			}
			applied := false
			m.run = func(ctx context.Context, args ...string) (string, error) {
				stack, err := m.load(ctx, args[1], nil)
				if err != nil {
					return "", err
				}
				if web := stack.Stack.Services[0]; web.Replicas != 0 || web.Mode.PerNode() || web.Schedule.Line != "" || len(web.Ports) > 0 {
					t.Errorf("service is not stopped: %+v", web)
				}
				applied = true
				return "", nil
			}
			if err := m.applyWithout(t.Context(), func(swarm.Service) bool { return true }); err != nil || !applied {
				t.Errorf("stopped stack was not applied: %v", err)
			}
		})
	}
}

// TestIneffectiveOverrideIsNotApplied uses a nested file that is merged after the override.
func TestIneffectiveOverrideIsNotApplied(t *testing.T) {
	m := migration{stack: "shop", dir: t.TempDir(), run: func(context.Context, ...string) (string, error) {
		t.Error("stack was applied")
		return "", nil
	}}
	writeFile(t, filepath.Join(m.dir, "shop/compose.yaml"), "services: {web: {image: nginx}}\nx-gitswarm: {files: [prod.yaml]}\n")
	writeFile(t, filepath.Join(m.dir, "shop/prod.yaml"), "x-gitswarm: {files: [more.yaml]}\n")
	writeFile(t, filepath.Join(m.dir, "shop/more.yaml"), "services: {web: {deploy: {replicas: 2}}}\n")
	checkError(t, m.applyWithout(t.Context(), func(swarm.Service) bool { return true }), "list all additional Compose files")
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(name), 0o700)
	if err == nil {
		err = os.WriteFile(name, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
