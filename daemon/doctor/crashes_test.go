package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/crash"
)

func TestACrashIsAWarningForAWeek(t *testing.T) {
	dataDir := t.TempDir()
	r, err := crash.In(dataDir).Save("router", []byte("panic: boom\n"+strings.Repeat("frame\n", 100)))
	if err != nil {
		t.Fatal(err)
	}
	got := examineCrashes(dataDir, r.At.Add(crashWindow-time.Minute))
	if len(got) != 1 || got[0].Result != "warn" || !strings.Contains(got[0].Remedy, r.Path) ||
		!strings.HasPrefix(got[0].Details, "panic: boom\n") || strings.Count(got[0].Details, "\n") != maxDetailLines {
		t.Errorf("within a week: %+v", got)
	}
	if got := examineCrashes(dataDir, r.At.Add(crashWindow+time.Minute)); len(got) != 1 || got[0].Result != "ok" {
		t.Errorf("after a week: %+v", got)
	}
}
