package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestHungDumpIsKilledAndCronJobIsBackedUp checks that canceling a backup ends its process, and
// that a service without a long-running container is backed up.
func TestHungDumpIsKilledAndCronJobIsBackedUp(t *testing.T) {
	forever := fmt.Sprintf("1h%dns", rand.Uint32()) // identifies the dump among the host's processes
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick) + `    volumes: ["data:/data"]
    x-gitswarm: {backup: {command: /app sleep ` + forever + `}}
  report:
    image: REGISTRY/app:v1
    volumes: ["reports:/reports"]
    x-gitswarm: {schedule: "@yearly", backup: {command: /app cat /reports/last}}
volumes: {data: {}, reports: {}}
`})
	w.run(0, "run", "shop/report", "--", "write", "/reports/last", "twelve bytes")
	w.until("the cron job is backed up", func() bool {
		output, exit := w.Run(t.Context(), "volume", "backup", "shop/reports")
		return exit == 0 && strings.Contains(output, ": 12B")
	})

	dumping := func() bool {
		names, err := filepath.Glob("/proc/[0-9]*/cmdline")
		must(t, err)
		return slices.ContainsFunc(names, func(name string) bool {
			args, _ := os.ReadFile(name) // the process may have exited
			return string(args) == "/app\x00sleep\x00"+forever+"\x00"
		})
	}
	w.until("the first scheduled dump runs", dumping)
	w.run(0, "volume", "backup", "shop/data", "--cancel")
	w.until("that dump has been killed", func() bool { return !dumping() })
	request := w.command(t.Context(), "volume", "backup", "shop/data")
	must(t, request.Start())
	w.until("the dump runs", dumping)
	expect(t, "cancellation", w.run(0, "volume", "backup", "shop/data", "--cancel"), "canceled backup")
	if request.Wait() == nil {
		t.Error("the request for the canceled backup succeeded")
	}
	w.until("the dump has been killed", func() bool { return !dumping() })
	expect(t, "backup list", w.run(0, "volume", "backups", "shop/data"), "failed: canceled")
}
