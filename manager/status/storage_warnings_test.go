package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestStatusWarnsAboutDataSplitAcrossNodes(t *testing.T) {
	withMount := func(name string, mount swarm.Mount) swarm.Service {
		return swarm.Service{Name: name, Mode: swarm.Replicated, Replicas: 1, Task: swarm.TaskSpec{Mounts: []swarm.Mount{mount}}}
	}
	stack := &swarm.Stack{Services: []swarm.Service{
		withMount("db", swarm.Mount{Kind: swarm.MountVolume, Source: "data"}),
		withMount("reader", swarm.Mount{Kind: swarm.MountBind, Source: "/srv", ReadOnly: true}),
		withMount("writer", swarm.Mount{Kind: swarm.MountBind, Source: "/srv/uploads"}),
	}}
	warnings := func(readerOn swarm.NodeID, databases int) (texts string) {
		record := swarm.StackRecord{Name: "shop", Accepted: swarm.Rendered{Content: "v1"}, Scale: map[string]int{"db": databases, "reader": 2}}
		s := Snapshot{
			Content: func(swarm.Digest) (*swarm.Stack, bool) { return stack, true },
			Tasks:   map[swarm.StackName][]swarm.Task{"shop": {{Service: "shop/writer", Node: "n1"}, {Service: "shop/reader", Node: readerOn}}},
		}
		for _, finding := range s.StackOf(record).Warnings {
			texts += finding.Text + "\n"
		}
		return texts
	}
	if got := warnings("n1", 1); got != "" {
		t.Errorf("got warnings %s, want none", got)
	}
	if got := warnings("n2", 2); !strings.Contains(got, "share the host path /srv/uploads") || !strings.Contains(got, "db writes volume data") {
		t.Errorf("got warnings %s, want one for the host path and one for the volume", got)
	}
}
