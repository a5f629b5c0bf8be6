package volume

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

func TestRestoreSaysWhetherItMasks(t *testing.T) {
	for seed, masked := range map[string]bool{"": false, "seed-1-a": true} {
		var plan, result strings.Builder
		showRestorePlan(&plan, "restoring", control.RestorePlan{Volume: "staging/data", Backup: status.Backup{Volume: "shop/data"}, Masked: masked}, time.Now())
		showRestored(t.Context(), &cli.App{Stdout: &result}, status.Restore{Volume: "staging/data", Backup: "1", Seed: seed}, "")
		if strings.Contains(plan.String(), "the mask of shop/data") != masked || strings.Contains(result.String(), "(masked)") != masked {
			t.Errorf("masked = %t, but the command prints:\n%s%s", masked, &plan, &result)
		}
	}
}
