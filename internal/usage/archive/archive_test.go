package archive

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

const day = 24 * time.Hour

var (
	start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	web   = usage.Key{Service: "shop/web", Owner: swarm.LogOwner{Key: "shop@1", Source: "apps"}}
)

func open(dir string) *Archive { return New(dir, slog.New(slog.DiscardHandler)) }

// fill appends a frame in which web served one request at each step of a range.
func fill(a *Archive, from time.Time, length, step time.Duration) {
	for at := from; at.Before(from.Add(length)); at = at.Add(step) {
		frame := usage.Frame{Start: at, Host: usage.Totals{usage.Observed: usage.Interval.Milliseconds()}}
		frame.Of(web)[usage.Requests] = 1
		a.Append(frame)
	}
}

func read(t *testing.T, a *Archive, windows ...usage.Window) *usage.Report {
	t.Helper()
	report, err := a.Read(t.Context(), usage.Range{Windows: windows, Top: 1})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func wantRequests(t *testing.T, a *Archive, from time.Time, length time.Duration, want int64) {
	t.Helper()
	var got int64
	for _, series := range read(t, a, usage.Window{Since: from, Until: from.Add(length)}).Services {
		got += series.Total[usage.Requests]
	}
	if got != want {
		t.Errorf("%d requests in %v from %v, want %d", got, length, from, want)
	}
}

func TestSpikeOfTwentySecondsIsVisibleAWeekLater(t *testing.T) {
	dir, spike := t.TempDir(), start.Add(2*time.Hour+time.Second)
	recorder := &usage.Recorder{Archive: open(dir)}
	for at := start; at.Before(start.Add(spanLength)); at = at.Add(usage.Interval) {
		task := usage.Task{Service: usage.Service{ID: string(web.Service), Memory: 100 << 20}, Owner: web.Owner}
		if !at.Before(spike) && at.Before(spike.Add(20*time.Second)) {
			task.Memory = 900 << 20
		}
		recorder.Add(usage.Reading{At: at, Tasks: map[string]usage.Task{"a": task}})
	}
	restarted := open(dir)
	fill(restarted, start.Add(spanLength), 7*day, time.Hour)
	if _, err := os.Stat(restarted.path(start, 0)); err == nil {
		t.Error("the fine samples are still there")
	}
	for _, length := range []time.Duration{usage.CoarseStep, time.Hour, 30 * day} {
		since := spike.Truncate(length)
		total := read(t, restarted, usage.Window{Since: since, Until: since.Add(length)}).Services[0].Total
		point := total.ServicePoint(since, total[usage.Observed])
		if point.ReplicaPeak != 900<<20 || point.PeakAt.Sub(spike).Abs() > 20*time.Second || *point.Memory > 125<<20 {
			t.Errorf("in %v: peak %d at %v, average %d; want 900 MiB at %v", length, point.ReplicaPeak, point.PeakAt, *point.Memory, spike)
		}
	}
}

func TestEveryResolutionHasTheSameSums(t *testing.T) {
	dir := t.TempDir()
	fill(open(dir), start, 100*time.Minute, time.Minute)
	a := open(dir) // the first one has crashed
	fill(a, start.Add(100*time.Minute), 5*time.Hour, time.Minute)
	wantRequests(t, a, start, day, 400)
	wantRequests(t, a, start.Add(time.Hour), time.Hour, 60)
	wantRequests(t, a, start.Add(90*time.Minute), 20*time.Minute, 20)
	wantRequests(t, a, start.Add(178*time.Minute), 5*time.Minute, 5)
}

func TestRetentionIsBounded(t *testing.T) {
	a := open(t.TempDir())
	fill(a, start, 40*day, spanLength)
	wantRequests(t, a, start, 8*day, 0)
	wantRequests(t, a, start.Add(9*day), 31*day, 31*8)
	if fine, _ := filepath.Glob(filepath.Join(a.dir, "*.15s")); len(fine) != maxFineSpans {
		t.Errorf("%d fine files, want %d", len(fine), maxFineSpans)
	}
}

func TestOldestSpansGoWhenTheArchiveIsTooLarge(t *testing.T) {
	a := open(t.TempDir())
	fill(a, start, 3*day, spanLength)
	if err := os.Truncate(a.path(start.Add(day), 1), maxBytes); err != nil {
		t.Fatal(err)
	}
	fill(a, start.Add(3*day), time.Minute, time.Minute)
	wantRequests(t, a, start, day, 0)
	wantRequests(t, a, start.Add(day), 3*day, 17)
}

func TestClockStepsLoseNothing(t *testing.T) {
	a := open(t.TempDir())
	fill(a, start, 3*day, time.Hour)
	fill(a, start.AddDate(5, 0, 0), time.Minute, usage.Interval)
	fill(a, time.Unix(0, 0), time.Minute, usage.Interval)
	fill(a, start.Add(time.Minute), time.Minute, time.Minute) // into a span that has only coarse files
	fill(a, start.Add(3*day), day, time.Hour)
	wantRequests(t, a, start, 4*day, 4*24+1)
}

func TestFramesWaitForRoomOnTheDisk(t *testing.T) {
	a := open(t.TempDir())
	fill(a, start, time.Minute, usage.Interval)
	path := a.path(start, 0)
	if err := os.Rename(path, path+".aside"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(path, 0o700); err != nil { // writes fail
		t.Fatal(err)
	}
	fill(a, start.Add(time.Minute), time.Minute, usage.Interval)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".aside", path); err != nil {
		t.Fatal(err)
	}
	wantRequests(t, a, start, time.Hour, 8)
	fill(a, start.Add(2*time.Minute), time.Minute, usage.Interval)
	wantRequests(t, open(a.dir), start, time.Hour, 12)
}

func TestTornFilesAreRepairedAfterARestart(t *testing.T) {
	a := open(t.TempDir())
	fill(a, start, 4*time.Hour, time.Minute)
	if err := os.Truncate(a.path(start, 2), 5); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(a.path(a.current, 0), a.written-3); err != nil {
		t.Fatal(err)
	}
	a = open(a.dir)
	fill(a, start.Add(4*time.Hour), time.Hour, time.Minute)
	wantRequests(t, a, start, day, 5*60-1)
}

func TestDamageLosesNearbyFramesAndMixesUpNoServices(t *testing.T) {
	const count = 5 * keyFrames
	var intact []byte
	var e encoder
	for n := range count {
		frame := usage.Frame{Start: start.Add(time.Duration(n) * usage.Interval)}
		for id := n/7 + 1; id < n/7+4; id++ {
			frame.Of(usage.Key{Service: swarm.ServiceID(fmt.Sprint(id))})[usage.Requests] = int64(id)
		}
		intact = e.append(intact, frame, usage.Interval)
	}
	rapid.Check(t, func(t *rapid.T) {
		data := slices.Clone(intact)
		copy(data[rapid.IntRange(0, len(data)-1).Draw(t, "offset"):], rapid.SliceOfN(rapid.Byte(), 1, 20).Draw(t, "garbage"))
		rows := 0
		for frame := range frames(data) {
			for index, row := range frame.rows {
				if requests := frame.decode(row, new(usage.Totals))[usage.Requests]; fmt.Sprint(requests) != string(frame.keys[index].Service) {
					t.Fatalf("service %s has the row of service %d", frame.keys[index].Service, requests)
				}
				rows++
			}
		}
		if rows < 3*(count-keyFrames-1) {
			t.Fatalf("only %d of %d rows are left", rows, 3*count)
		}
	})
}

func TestOnlyTheLargestServicesGetPoints(t *testing.T) {
	a, frame := open(t.TempDir()), usage.Frame{Start: start}
	for n := range int64(5) {
		*frame.Of(usage.Key{Service: swarm.ServiceID(fmt.Sprint("shop/", n))}) = usage.Totals{usage.MemoryPeak: n, usage.CPU: 9 - n}
	}
	a.Append(frame)
	for n, series := range read(t, a, usage.Window{Since: start, Until: start.Add(time.Hour)}).Services {
		if hasPoints := len(series.Points) > 0; hasPoints != (n == 0 || n == 4) || series.Total[usage.CPU] != int64(9-n) {
			t.Errorf("%s: points %v, total %v", series.Key.Service, series.Points, series.Total)
		}
	}
}
