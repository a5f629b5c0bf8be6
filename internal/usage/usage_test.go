package usage

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"
)

var start = time.Unix(1_800_000_000, 0)

// record returns the history of the stack shop after readings that are 10 s apart.
func record(readings ...Reading) History {
	recorder := Recorder{}
	for i, reading := range readings {
		reading.At = start.Add(time.Duration(i) * 10 * time.Second)
		recorder.Add(reading)
	}
	history := recorder.recent(Query{Stack: "shop", Samples: math.MaxInt})
	history.Bounds = []time.Duration{100 * time.Millisecond, time.Second}
	return *history
}

func requests(fast, slow, failed uint64) Reading {
	return Reading{Routes: map[string]Route{"web": {Service: Service{ID: "shop/web", Requests: fast + slow, Errors: failed, Durations: []uint64{fast, slow, 0}}}}}
}

func TestSeriesSumsNodesFromTheirNewestSample(t *testing.T) {
	older := record(requests(0, 0, 0), requests(10, 0, 0), requests(100, 0, 0))
	newer := record(requests(0, 5, 1), requests(0, 15, 6))
	points := ServiceSeries("shop/web", []History{newer, older}, start)
	if len(points) != 2 || points[0].Requests != 1 || !points[0].At.Equal(start.Add(-Interval)) {
		t.Fatalf("points = %+v, want two, the first with 1 request/s", points)
	}
	if got := points[1]; got.Requests != 10 || got.Errors != 0.5 || math.Abs(got.Latency-0.55) > 1e-9 {
		t.Errorf("newest point = %+v, want 10 requests/s, 0.5 errors/s and a latency of 0.55 s", got)
	}
}

func TestProxyOutagesAndRestartsCauseNoSpikes(t *testing.T) {
	history := record(requests(9000, 0, 0), Reading{}, requests(9100, 0, 0), requests(20, 0, 0))
	var got []float64
	for _, point := range ServiceSeries("shop/web", []History{history}, start) {
		got = append(got, point.Requests)
	}
	if want := []float64{0, 0, 2}; !slices.Equal(got, want) {
		t.Errorf("requests/s = %v, want %v", got, want)
	}
}

func TestTaskCountsCPUFromItsSecondReading(t *testing.T) {
	task := func(cpu time.Duration) Reading {
		return Reading{Tasks: map[string]Task{"a": {Service: Service{ID: "shop/web", CPU: cpu, Memory: 7}}, "b": {Service: Service{ID: "shop-staging/web"}}}}
	}
	history := record(Reading{}, task(time.Hour), task(time.Hour+5*time.Second))
	points := ServiceSeries("shop/web", []History{history}, start)
	if *points[0].CPU != 0 || *points[0].Memory != 7 || *points[1].CPU != 0.5 {
		t.Errorf("points = %+v, want 0 and 0.5 cores with 7 bytes", points)
	}
	if services := history.Samples[0].Services; len(services) != 1 {
		t.Errorf("services = %+v, want only those of shop", services)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	reading := Reading{Tasks: map[string]Task{}}
	for i := range maxServices + 10 {
		reading.Tasks[fmt.Sprint(i)] = Task{Service: Service{ID: fmt.Sprint("shop/", i)}}
	}
	samples := record(slices.Repeat([]Reading{reading}, MaxSamples+10)...).Samples
	if len(samples) != MaxSamples || len(samples[0].Services) != maxServices {
		t.Errorf("kept %d samples of %d services, want %d of %d", len(samples), len(samples[0].Services), MaxSamples, maxServices)
	}
}
