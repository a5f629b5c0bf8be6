package traffic

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// script answers each query with its next entry.
type script chan map[swarm.NodeID][]swarm.TrafficReport

func (s script) Traffic(context.Context, []swarm.StackName) (map[swarm.NodeID][]swarm.TrafficReport, map[swarm.NodeID]bool) {
	select {
	case reports := <-s:
		return reports, nil
	default:
		return nil, nil
	}
}

func TestTotalsOutliveProxiesAndPollingEndsWithRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type reports = map[swarm.NodeID][]swarm.TrafficReport
		report := func(analysis, counter, requests uint64) []swarm.TrafficReport {
			counts := swarm.Traffic{New: swarm.RequestCounts{Requests: requests}}
			return []swarm.TrafficReport{{Service: "shop/web", Analysis: analysis, Counter: counter, Traffic: counts}}
		}
		c, nodes := NewCollector(), make(script, 3)
		nodes <- reports{"n1": report(7, 1, 5), "n2": report(7, 2, 100)}
		nodes <- reports{"n1": report(7, 1, 10), "n3": report(6, 3, 1000)} // n2 is lost; n3 has an outdated table
		nodes <- reports{"n1": report(7, 4, 1)}                            // the proxy restarted
		go c.Run(t.Context(), nodes)

		record := swarm.StackRecord{Rollout: swarm.Rollout{Phase: swarm.PhaseProgressing, Analyses: []swarm.Analysis{{Service: "web", ID: 7}}}}
		for range 3 {
			c.Track("shop", record)
			time.Sleep(pollInterval + 1)
		}
		if totals, _ := c.Totals("shop"); totals["web"].Traffic.New.Requests != 111 {
			t.Errorf("got %v, want 111 requests", totals)
		}

		record.Rollout.Phase = swarm.PhaseHealthy
		c.Track("shop", record)
		nodes <- nil
		if time.Sleep(time.Minute); len(nodes) == 0 {
			t.Error("nodes were queried after the rollout")
		}
	})
}
