package volume

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

func TestUndoOfAStackNoticesDataThatWasReplacedLater(t *testing.T) {
	restore := status.Restore{ID: "restore", Since: time.Now()}
	before, after := restore.Since.Add(-time.Minute), restore.Since.Add(time.Minute)
	live := status.VolumeCopy{ID: "live", Kind: "live", UID: "a", Generation: 3, Taken: &after}
	for name, test := range map[string]struct {
		other status.VolumeCopy
		want  bool
	}{
		"deleted later":                {status.VolumeCopy{Kind: "aside", UID: "b", Generation: 3, Taken: &after}, true},
		"replaced by another restore":  {status.VolumeCopy{Kind: "aside", UID: "a", Generation: 2, Taken: &after}, true},
		"set aside earlier":            {status.VolumeCopy{Kind: "aside", UID: "a", Generation: 1, Taken: &before}, false},
		"its own, with a skewed clock": {status.VolumeCopy{ID: "restore", Kind: "aside", UID: "a", Generation: 2, Taken: &after}, false},
		"retired standby copy":         {status.VolumeCopy{Kind: "aside", UID: "a", Generation: 3, Taken: &after}, false},
		"empty volume":                 {status.VolumeCopy{Kind: "aside", UID: "b", Defect: "empty", Taken: &after}, false},
		"backup":                       {status.VolumeCopy{Kind: "backup", UID: "a", Generation: 2, Taken: &after}, false},
	} {
		if got := replacedSince(restore, []status.VolumeCopy{live, test.other}) >= 0; got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

func TestUndoIsOfferedOnlyIfTheStackHadData(t *testing.T) {
	plan := control.StackRestore{Stack: "shop", ID: "1", Volumes: []control.RestoredVolume{{New: true}}}
	if got := stackUndoAdvice(plan); strings.Contains(got, "gitswarm") {
		t.Errorf("without earlier data, the advice is %q", got)
	}
	plan.Volumes = append(plan.Volumes, control.RestoredVolume{})
	if got := stackUndoAdvice(plan); !strings.Contains(got, "gitswarm volume restore shop 1") {
		t.Errorf("with earlier data, the advice is %q", got)
	}
}
