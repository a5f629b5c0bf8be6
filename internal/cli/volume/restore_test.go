package volume

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestRestoreFromAnotherVolumeSaysWhichDataItReplaces(t *testing.T) {
	plan := control.RestorePlan{Volume: "staging/data"}
	plan.Backup.Volume = "shop/data"
	var out strings.Builder
	showRestorePlan(&out, "restoring", plan, time.Now())
	if !strings.Contains(out.String(), "replaces any current data of staging/data") {
		t.Errorf("got %q", &out)
	}
}
