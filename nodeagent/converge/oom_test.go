package converge

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOOMKillIsReportedOnHealthyTask(t *testing.T) {
	status := Status(&swarm.AssignedTask{}, Observed{Fetched: true, Container: Running, OOMKills: 3})
	if status.State != swarm.TaskHealthy || status.OOMKills != 3 || !strings.Contains(status.Message, "out of memory: 3 processes") {
		t.Errorf("unexpected status %+v", status)
	}
}

func TestExecFailureIsIncludedInMessage(t *testing.T) {
	status := Status(&swarm.AssignedTask{}, Observed{Container: Exited, Exit: 1, NotExecutable: "no /bin/bash"})
	if status.Message != "exited 1 after 0s: no /bin/bash" {
		t.Errorf("unexpected status %+v", status)
	}
}

func TestAnEarlierOOMKillDoesNotExplainAnExit(t *testing.T) {
	ended := time.Unix(1e6, 0)
	for name, c := range map[string]struct {
		seen Observed
		want bool
	}{
		"a child was killed an hour ago":    {Observed{Exit: 1, LastOOMKill: ended.Add(-time.Hour)}, false},
		"and then the main process":         {Observed{Exit: 137, LastOOMKill: ended.Add(-time.Hour)}, true},
		"a child was killed seconds ago":    {Observed{Exit: 1, LastOOMKill: ended.Add(-5 * time.Second)}, true},
		"a child was killed between probes": {Observed{Exit: 1}, true},
	} {
		c.seen.Container, c.seen.Ended, c.seen.OOM = Exited, ended, true
		status := Status(&swarm.AssignedTask{}, c.seen)
		if status.OOM != c.want || strings.Contains(status.Message, "out of memory") != c.want {
			t.Errorf("%s: unexpected status %+v", name, status)
		}
	}
}
