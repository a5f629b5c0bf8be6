package volume

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

func TestPruneKeepsCopyLeftByMove(t *testing.T) {
	ended := time.Now()
	for name, test := range map[string]struct {
		volume status.Volume
		want   bool
	}{
		"unused":                     {status.Volume{Unused: true}, true},
		"in use":                     {status.Volume{}, false},
		"pending removal":            {status.Volume{Unused: true, Dropped: &ended}, false},
		"copy left by a move":        {status.Volume{Unused: true, Move: &status.VolumeMove{Ended: &ended}}, false},
		"unused after a failed move": {status.Volume{Unused: true, Move: &status.VolumeMove{Ended: &ended, Problem: "the disk is full"}}, true},
	} {
		if got := isPrunable(test.volume); got != test.want {
			t.Errorf("%s: isPrunable = %t, want %t", name, got, test.want)
		}
	}
}
