package usagequery

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/archive"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	day = 24 * time.Hour
	mib = 1 << 20
)

var (
	start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	shop  = swarm.StackRecord{Name: "shop", LogKey: "shop@1", Source: "apps"}
	web   = usage.Key{Service: "shop/web", Owner: shop.LogOwner()}
)

// recorders are nodes that respond through the wire's encoding. One without a recorder is silent.
type recorders map[swarm.NodeID]*usage.Recorder

func (r recorders) UsageHistories(ctx context.Context, nodes []swarm.Node, query usage.Query) []usage.History {
	histories := make([]usage.History, len(nodes))
	for i, node := range nodes {
		if recorder := r[node.ID]; recorder != nil {
			if history, err := recorder.History(ctx, transmit(query)); err == nil {
				histories[i] = transmit(*history)
			}
		}
	}
	return histories
}

func transmit[T any](sent T) (received T) {
	data, err := codec.Encode(sent)
	if err == nil {
		err = codec.Decode(data, &received)
	}
	if err != nil {
		panic(err)
	}
	return received
}

func newCluster(t testing.TB, count int) (c Cluster, archives []*archive.Archive) {
	nodes := recorders{}
	for i := range count {
		id, files := swarm.NodeID(fmt.Sprint("n", i)), archive.New(t.TempDir(), slog.New(slog.DiscardHandler))
		nodes[id], archives = &usage.Recorder{Archive: files}, append(archives, files)
		c.Nodes = append(c.Nodes, swarm.Node{ID: id, State: swarm.NodeReady})
	}
	c.Streams = nodes
	return c, archives
}

// sample is what a service does during one interval.
type sample struct {
	key                    usage.Key
	memory                 int64
	requests, slow, failed int64
}

// record appends the frames from start+from until start+to.
func record(a *archive.Archive, from, to time.Duration, samples func(at time.Duration) []sample) {
	for at := from; at < to; at += usage.Interval {
		frame := usage.Frame{Start: start.Add(at), Host: usage.Totals{usage.Observed: 15_000, usage.MemoryLimit: 1 << 20}}
		for _, s := range samples(at) {
			t := frame.Of(s.key)
			t[usage.Requests], t[usage.Errors], t[usage.Duration] = s.requests, s.failed, s.requests*8000+s.slow*2e6
			t[usage.Durations+2], t[usage.Durations+9] = s.requests-s.slow, s.slow
			if kib, end := s.memory>>10, frame.Start.Unix()+15; kib > 0 {
				t[usage.First], t[usage.Last], t[usage.PeakAt], t[usage.Observed] = frame.Start.Unix(), end, end, 15_000
				t[usage.Memory], t[usage.MemoryPeak], t[usage.ReplicaPeak] = 15*kib, kib, kib
			}
		}
		a.Append(frame)
	}
}

func steady(samples ...sample) func(time.Duration) []sample {
	return func(time.Duration) []sample { return samples }
}

var firstHour = []usage.Window{{Since: start, Until: start.Add(time.Hour)}}

func TestReplicaThatMovesCountsOnce(t *testing.T) {
	c, nodes := newCluster(t, 3)
	replica := steady(sample{key: web, memory: 100 * mib})
	record(nodes[0], 0, 20*time.Minute, replica) // then the node dies
	record(nodes[1], 0, 20*time.Minute, steady())
	record(nodes[1], 20*time.Minute, time.Hour, replica)
	record(nodes[2], 0, time.Hour, replica)
	p := c.Chart(t.Context(), StackOf(shop, nil), firstHour).Services["web"][0]
	if *p.Memory != 200*mib || p.MemoryPeak != 200*mib || p.ReplicaPeak != 100*mib {
		t.Errorf("memory %d, peak %d, of one replica %d; want two replicas of 100 MiB", *p.Memory, p.MemoryPeak, p.ReplicaPeak)
	}
}

func TestGapsAndUnavailableNodesAreReported(t *testing.T) {
	c, nodes := newCluster(t, 1)
	c.Streams.(recorders)["old"] = new(usage.Recorder)
	c.Nodes = append(c.Nodes, swarm.Node{ID: "old", State: swarm.NodeReady}, swarm.Node{ID: "hung", State: swarm.NodeReady}, swarm.Node{ID: "dead"})
	record(nodes[0], 0, time.Minute, steady(sample{key: web, memory: mib}))
	record(nodes[0], 2*time.Minute, 3*time.Minute, steady(sample{key: web, requests: 15}))
	out := c.Chart(t.Context(), StackOf(shop, nil), Steps(start, time.Time{}, start.Add(3*time.Minute)))
	if points := out.Services["web"]; len(points) != 8 || points[3].Memory == nil || points[4].Memory != nil || points[4].Requests != 1 {
		t.Errorf("points = %+v, want four with memory, then four with only requests", points)
	}
	if got := fmt.Sprint(out.Range.Unavailable); got != "[{old outdated} {hung no-response} {dead down}]" {
		t.Errorf("unavailable = %s", got)
	}
}

func TestHistoryFollowsRenamesButNotNames(t *testing.T) {
	c, nodes := newCluster(t, 2)
	foreign := usage.Key{Service: "store/web", Owner: swarm.LogOwner{Key: "store@0", Source: "infra"}}
	renamed := usage.Key{Service: "store/front", Owner: web.Owner}
	proxied := func(id swarm.ServiceID, requests int64) sample {
		return sample{key: usage.Key{Service: id}, requests: requests}
	}
	record(nodes[0], 0, 30*time.Minute, steady(sample{key: web, memory: 300 * mib}, sample{key: foreign, memory: 900 * mib}))
	record(nodes[0], 30*time.Minute, time.Hour, steady(sample{key: renamed, memory: 100 * mib}))
	record(nodes[1], 0, 30*time.Minute, steady(proxied("shop/web", 15), proxied("store/web", 1500)))
	record(nodes[1], 30*time.Minute, time.Hour, steady(proxied("store/front", 15)))

	now := shop
	now.Name, now.ServiceRenames = "store", []swarm.ServiceRename{{From: "app", To: "front"}, {From: "web", To: "app"}}
	stack, at := StackOf(now, &swarm.Stack{Services: []swarm.Service{{Name: "front"}}}), start.Add(30*time.Minute)
	stack.Names = []usage.StackName{{Name: "shop", During: usage.Window{Until: at}}, {Name: "store", During: usage.Window{Since: at}}}
	totals := c.Chart(t.Context(), stack, firstHour).Range.Totals
	if front := totals["front"]; len(totals) != 1 || *front.Memory != 200*mib || front.Requests != 1 {
		t.Errorf("totals = %+v, want only front, with 200 MiB and 1 request/s", totals)
	}
	if peaks := c.MemoryPeaks(t.Context(), stack, start.Add(6*day)); len(peaks) != 1 || peaks["front"].Bytes != 300*mib {
		t.Errorf("peaks = %v, want 300 MiB of front", peaks)
	}
	if peaks := c.MemoryPeaks(t.Context(), stack, start.Add(8*day)); len(peaks) != 0 {
		t.Errorf("peaks after more than a week = %v", peaks)
	}
	for unrestricted, want := range map[bool]string{true: "[store/front store/web]", false: "[store/front]"} {
		names := Directory{map[string]Stack{web.Owner.Key: stack}, func(s swarm.SourceID) bool { return unrestricted || s == "apps" }}
		if got := fmt.Sprint(slices.Sorted(maps.Keys(c.Overview(t.Context(), names, firstHour).Range.Totals))); got != want {
			t.Errorf("unrestricted %v: the overview has %s, want %s", unrestricted, got, want)
		}
	}
}

func TestStepsAreBoundedAndCoverTheRange(t *testing.T) {
	now := start.Add(1234 * time.Second)
	for ago := time.Second; ago < 1000*day; ago = ago * 5 / 4 {
		windows := Steps(now.Add(-ago), time.Time{}, now)
		all, step := whole(windows), windows[0].Until.Sub(windows[0].Since)
		covers := !all.Since.After(now.Add(-min(ago, 30*day))) && !all.Until.Before(now)
		if len(windows) > usage.MaxWindows || !covers || ago > usage.FineRetention && step%usage.CoarseStep != 0 {
			t.Errorf("%v ago: %d steps of %v in %v", ago, len(windows), step, all)
		}
	}
}

// deployments returns a stack with 30 changes that take 5 seconds each. Change n begins at n times every.
func deployments(every time.Duration) Stack {
	stack := StackOf(shop, nil)
	for n := 1; n <= 30; n++ {
		began := start.Add(time.Duration(n) * every)
		rollout := status.Rollout{ID: uint64(n), Began: began, Over: new(began.Add(5 * time.Second))}
		stack.History = append(stack.History, control.HistoryEntry{Rollout: rollout, Change: fmt.Sprint("c-", n), Outcome: "succeeded"})
	}
	return stack
}

func regressionsIn(out chart.StackUsage) (found []string) {
	for _, m := range out.Range.Markers {
		for _, r := range m.Regressions {
			found = append(found, fmt.Sprintf("%s..%s %s", r.Earliest, m.Change, r.Metric))
		}
	}
	return found
}

func TestRegressionsAreAttributedToTheirChanges(t *testing.T) {
	const every = 2 * time.Minute
	for name, leaked := range map[string]func(at time.Duration) time.Duration{
		"later changes restart the service": func(at time.Duration) time.Duration { return at % every },
		"they leave it running":             func(at time.Duration) time.Duration { return at - 17*every },
	} {
		c, nodes := newCluster(t, 1)
		record(nodes[0], 0, 31*every, func(at time.Duration) []sample {
			s, version := sample{key: web, memory: 100*mib + int64(at/time.Second%7)*mib, requests: 100}, at/every
			if version >= 9 {
				s.failed = 10
			}
			if version >= 17 {
				s.memory += int64(leaked(at).Seconds()) * mib / 2
			}
			if version >= 23 {
				s.slow = 2 // too few for the 95th percentile
			}
			return []sample{s}
		})
		got := regressionsIn(c.Chart(t.Context(), deployments(every), Steps(start.Add(-7*day), time.Time{}, start.Add(31*every))))
		if want := []string{"..c-9 errors", "..c-17 memory", "..c-23 latencyMean"}; !slices.Equal(got, want) {
			t.Errorf("%s: regressions = %q, want %q", name, got, want)
		}
	}
}

func TestTooLittleDataIsNeverCalledSimilar(t *testing.T) {
	c, nodes := newCluster(t, 1)
	record(nodes[0], 0, 31*time.Minute, func(at time.Duration) []sample {
		s := sample{key: web, memory: 100 * mib, requests: 100}
		if version := at / time.Minute; version == 4 {
			s.requests = 1
		} else if version > 4 {
			s.failed = 50
		}
		return []sample{s}
	})
	stack, now := deployments(time.Minute), start.Add(31*time.Minute)
	got := c.Compare(t.Context(), stack, stack.History[3], now)
	if !got.Before.Since.Equal(*stack.History[2].Over) || !got.After.Until.Equal(stack.History[4].Began) {
		t.Errorf("c-4 compares %v with %v, want the times until its neighbours", got.Before, got.After)
	}
	if s := got.Services[0]; s.Memory.Verdict != chart.Similar || s.Errors.Verdict != chart.Unknown || s.Errors.After != nil {
		t.Errorf("c-4: %+v, want similar memory and unknown errors", s)
	}
	if got := regressionsIn(c.Chart(t.Context(), stack, Steps(start, now, now))); !slices.Equal(got, []string{"c-4..c-5 errors"}) {
		t.Errorf("regressions = %q, want errors since c-4 or c-5", got)
	}
	stack.History[29].Over = nil
	if s := c.Compare(t.Context(), stack, stack.History[29], now).Services[0]; s.Memory.Verdict != chart.Unknown {
		t.Errorf("a change in progress: %+v", s)
	}
}

func TestLatencyThatJustCrossesABoundIsSimilar(t *testing.T) {
	requests := func(bucket int, mean time.Duration) part {
		totals := usage.Totals{usage.Requests: 100, usage.Duration: 100 * mean.Microseconds()}
		totals[usage.Durations+bucket] = 100
		return part{&totals, 60_000}
	}
	for mean, want := range map[time.Duration]string{101 * time.Millisecond: chart.Similar, 240 * time.Millisecond: chart.Higher} {
		if got := latency.compare(requests(5, 99*time.Millisecond), requests(6, mean)); got.Verdict != want {
			t.Errorf("from 99 ms to %v: %s, want %s", mean, got.Verdict, want)
		}
	}
}
