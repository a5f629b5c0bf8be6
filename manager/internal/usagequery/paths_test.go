package usagequery

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/pathstats"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/swarm"
)

type pathNodes func(pathstats.Query) []usage.History

func (f pathNodes) UsageHistories(_ context.Context, _ []swarm.Node, query usage.Query) []usage.History {
	return f(*query.Paths)
}

func TestPathsAreSummedAcrossNodesAndRenames(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2027, 1, 5, n, 0, 0, 0, time.UTC) }
	stack := Stack{renames: []swarm.ServiceRename{{From: "app", To: "web"}}, Names: []usage.StackName{
		{Name: "draft", During: usage.Window{Until: hour(1)}},
		{Name: "store", During: usage.Window{Since: hour(1), Until: hour(3)}},
		{Name: "shop", During: usage.Window{Since: hour(3)}},
	}}
	nodes := pathNodes(func(query pathstats.Query) []usage.History {
		want := []pathstats.Period{{Stack: "store", Since: hour(2), Until: hour(3)}, {Stack: "shop", Since: hour(3), Until: hour(4)}}
		if !reflect.DeepEqual(query.Periods, want) {
			t.Errorf("periods = %v, want %v", query.Periods, want)
		}
		return []usage.History{
			{Paths: &pathstats.Report{Services: map[swarm.ServiceID][]pathstats.Path{
				"store/app": {{Name: "GET /pay", Requests: 3, Errors: 2, Total: 3 * time.Second, Max: time.Second}},
				"shop/api":  {{Name: "GET /other", Requests: 1, Errors: 1, Total: time.Hour, Max: time.Hour}},
			}}},
			{Paths: &pathstats.Report{Services: map[swarm.ServiceID][]pathstats.Path{"shop/web": {
				{Name: "GET /pay", Requests: 1, Total: 5 * time.Second, Max: 5 * time.Second},
				{Name: "GET /report", Requests: 1, Total: 4 * time.Second, Max: 4 * time.Second},
			}}}},
			{},
		}
	})
	cluster := Cluster{Streams: nodes, Nodes: []swarm.Node{{ID: "a"}, {ID: "b"}, {ID: "c", State: swarm.NodeDown}}}
	pay := chart.PathUsage{Service: "web", Path: "GET /pay", Requests: 4, Errors: 2, Mean: 2, Max: 5}
	want := chart.StackPaths{
		Slowest:     []chart.PathUsage{{Service: "web", Path: "GET /report", Requests: 1, Mean: 4, Max: 4}, pay},
		Failing:     []chart.PathUsage{pay},
		Unavailable: []chart.UnavailableNode{{Node: "c", Reason: chart.Down}},
	}
	if got := cluster.Paths(t.Context(), stack, "web", usage.Window{Since: hour(2), Until: hour(4)}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
