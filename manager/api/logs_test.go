package api

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLogErrorsNameTheNodeThatIsDown(t *testing.T) {
	nodes := []swarm.Node{
		{ID: "n1", State: swarm.NodeReady},
		{ID: "n2", State: swarm.NodeDown, Description: swarm.NodeDescription{Hostname: "w2"}},
	}
	for node, want := range map[swarm.NodeID]string{
		"n1": "read logs (check the daemon log: journalctl -u gitswarm)",
		"n2": "read logs (w2 is down; its logs are unavailable until it returns)",
	} {
		err := withDownNodeRemedy(errors.New("read logs"), []swarm.Task{{Node: node}}, nodes)
		if got := failure.Of(err, http.StatusInternalServerError).Error(); got != want {
			t.Errorf("task on %s: got %q, want %q", node, got, want)
		}
	}
}

func TestFollowSkipsOnlyTheLinesThatWereSent(t *testing.T) {
	for name, c := range map[string]struct{ times, want []int64 }{
		"an older node repeats its tail": {[]int64{8, 9, 10, 10, 11}, []int64{11}},
		"the last line was rotated away": {[]int64{11, 12}, []int64{11, 12}},
		"the clock is set back":          {[]int64{10, 3, 10, 11}, []int64{3, 10, 11}},
		"the clock is set back later":    {[]int64{11, 3}, []int64{11, 3}},
	} {
		var got []int64
		take := skipSent(map[swarm.TaskID]time.Time{"web": time.Unix(10, 0)}, func(line swarm.LogLine) error {
			got = append(got, line.At.Unix())
			return nil
		})
		for _, at := range c.times {
			_ = take(swarm.LogLine{Task: "web", At: time.Unix(at, 0)})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
