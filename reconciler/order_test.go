package reconciler

import (
	"cmp"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyStatelessServersOverlapByDefault(t *testing.T) {
	const web, cached = "web publish=80 default_order", "web publish=80 default_order anonymous=/data"
	unwritten := swarm.Writes{Examined: true}
	for name, c := range map[string]struct {
		from, to string
		writes   swarm.Writes
		overlaps bool
	}{
		"a published port":         {to: web, overlaps: true},
		"a route":                  {to: "web port=80 default_order", overlaps: true},
		"a port from the image":    {to: "web route default_order", overlaps: true},
		"stored by 0.5.0":          {from: "web publish=80", to: web, overlaps: true},
		"stop-first in the file":   {from: web, to: "web publish=80"},
		"it was a worker":          {from: "web", to: web},
		"it becomes a worker":      {from: web, to: "web default_order"},
		"a shared volume":          {to: web + " replicas=2 volume=data"},
		"a host port":              {to: web + " host_port=81"},
		"a database without files": {to: web + " image=redis:7"},
		"an unwritten VOLUME":      {to: cached, writes: unwritten, overlaps: true},
		"a written VOLUME":         {to: cached, writes: swarm.Writes{Examined: true, Written: 1}},
		"an unexamined VOLUME":     {to: cached},
		"a new VOLUME":             {from: web, to: cached, writes: unwritten},
		"a database's VOLUME":      {to: "web publish=80 image=redis:7 anonymous=/data order=start-first", writes: unwritten},
	} {
		from, _ := parseStack(t, cmp.Or(c.from, c.to)).Service("web")
		to, _ := parseStack(t, c.to+" env=2").Service("web")
		for _, back := range []bool{false, true} {
			sv := &service{name: "web", from: &from, to: &to, want: &to, back: back}
			if back {
				sv.want = &from
			}
			running := &task{Status: swarm.TaskStatus{State: swarm.TaskHealthy, Started: time.Unix(1, 0), Writes: c.writes}}
			sv.replicas = []*replica{{service: sv, tasks: []*task{running}}}
			if got := new(comparison).order(sv.replicas[0], sv.goal()); (got == swarm.StartFirst) != c.overlaps {
				t.Errorf("%s, rollback %t: order = %s", name, back, got)
			}
		}
	}
}
