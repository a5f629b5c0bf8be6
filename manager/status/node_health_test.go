package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func readyNodes(n int) (nodes []swarm.Node) {
	for i := range n {
		nodes = append(nodes, swarm.Node{ID: swarm.NodeID(fmt.Sprint("n", i+1)), State: swarm.NodeReady})
		nodes[i].Description.Level = swarm.Level
	}
	return nodes
}

// checkOnlyProblem expects one problem whose subject and text begin with want, or none if want is empty.
func checkOnlyProblem(t *testing.T, name string, got []Problem, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || want != "" && !strings.HasPrefix(got[0].Subject+": "+got[0].Text, want) {
		t.Errorf("%s: got %+v, want %q", name, got, want)
	}
}

func TestClockSkewBlamesTheMinority(t *testing.T) {
	for name, c := range map[string]struct {
		seconds []time.Duration // n1 is the leader
		want    string
	}{
		"all agree":           {[]time.Duration{0, 0, 0}, ""},
		"a worker is ahead":   {[]time.Duration{0, 0, 5}, "n3: its clock is 5s ahead"},
		"one of two":          {[]time.Duration{0, -90}, "n2: its clock is 1m30s behind"},
		"the leader is ahead": {[]time.Duration{0, -60, -55, -60}, "n1: its clock is 55s ahead"},
	} {
		s := Snapshot{Nodes: readyNodes(len(c.seconds))}
		for i, offset := range c.seconds {
			s.Nodes[i].Description.Health.ClockOffset = offset * time.Second
		}
		checkOnlyProblem(t, name, s.healthProblems(), c.want)
	}
}

func TestSmallMTUIsReportedUntilTheNetworkFits(t *testing.T) {
	usual, small := swarm.OverlayMTU{Default: 1450, Encrypted: 1390}, swarm.OverlayMTU{Default: 1250, Encrypted: 1190}
	limited := swarm.OverlayMTU{Default: 1450, Encrypted: 1390, Paths: map[swarm.NodeID]int{"n1": 1300, "n2": 1300}}
	for name, c := range map[string]struct {
		third   swarm.OverlayMTU
		network swarm.AllocatedNetwork
		tasks   []swarm.NodeID
		want    string
	}{
		"equal links":               {usual, swarm.AllocatedNetwork{}, []swarm.NodeID{"n1", "n3"}, ""},
		"a smaller link":            {small, swarm.AllocatedNetwork{}, []swarm.NodeID{"n1", "n3"}, "n3: packets of more than 1250 bytes"},
		"no task behind it":         {small, swarm.AllocatedNetwork{}, []swarm.NodeID{"n1", "n2"}, ""},
		"one MTU for all nodes":     {small, swarm.AllocatedNetwork{MTU: 1250}, []swarm.NodeID{"n1", "n3"}, ""},
		"an older node":             {swarm.OverlayMTU{}, swarm.AllocatedNetwork{}, []swarm.NodeID{"n1", "n3"}, ""},
		"a path that drops packets": {limited, swarm.AllocatedNetwork{MTU: 1400}, []swarm.NodeID{"n3"}, "n3: packets of more than 1300 bytes"},
		"with encryption":           {limited, swarm.AllocatedNetwork{Encrypted: true}, []swarm.NodeID{"n3"}, "n3: packets of more than 1240 bytes"},
		"an MTU that fits the path": {limited, swarm.AllocatedNetwork{MTU: 1300}, []swarm.NodeID{"n1", "n3"}, ""},
	} {
		c.network.ID = "shop/default"
		s := Snapshot{Nodes: readyNodes(3), Networks: []swarm.AllocatedNetwork{c.network}, Tasks: map[swarm.StackName][]swarm.Task{}}
		s.Nodes[0].Description.MTU, s.Nodes[1].Description.MTU, s.Nodes[2].Description.MTU = usual, usual, c.third
		for _, node := range c.tasks {
			s.Tasks["shop"] = append(s.Tasks["shop"], swarm.Task{
				Node: node, Addresses: []swarm.Address{{Network: c.network.ID}}, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
			})
		}
		checkOnlyProblem(t, name, s.mtuProblems(), c.want)
	}
}
