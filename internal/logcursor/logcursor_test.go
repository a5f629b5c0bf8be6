package logcursor

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestOnlyLinesThatWereReadAreSkipped(t *testing.T) {
	for name, c := range map[string]struct {
		tailed            bool
		read, again, want []int64
	}{
		"an older node repeats its log":     {false, []int64{9, 10, 10}, []int64{8, 9, 10, 10, 11}, []int64{11}},
		"the break is within one write":     {false, []int64{10}, []int64{10, 10, 10}, []int64{10, 10}},
		"the tail starts within one write":  {true, []int64{10}, []int64{10, 10, 11}, []int64{11}},
		"a break follows the tail":          {true, []int64{9, 10}, []int64{10, 10}, []int64{10}},
		"the last line was rotated away":    {false, []int64{10}, []int64{11, 12}, []int64{11, 12}},
		"the clock is set back":             {false, []int64{10}, []int64{10, 3, 10, 11}, []int64{3, 10, 11}},
		"the clock is set back later":       {false, []int64{10}, []int64{11, 3}, []int64{11, 3}},
		"nothing was read before the break": {true, nil, []int64{1, 1}, []int64{1, 1}},
	} {
		position := Position{Tailed: c.tailed}
		for _, at := range c.read {
			position.Advance(time.Unix(at, 0))
		}
		position.Rewind()
		got := slices.DeleteFunc(c.again, func(at int64) bool { return !position.Advance(time.Unix(at, 0)) })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestStreamResumesEarlyEnoughForEveryNode(t *testing.T) {
	start := time.Unix(1000, 0)
	line := control.LogLine{Task: "shop/web.1.a", At: start.Add(time.Hour)}
	missing := control.LogLine{Notice: control.LogUnreachable}
	for name, c := range map[string]struct {
		tail  int
		lines []control.LogLine
		want  time.Time
	}{
		"no lines yet":          {-1, nil, time.Time{}},
		"no lines after a tail": {0, nil, start},
		"late lines":            {-1, []control.LogLine{line}, line.At.Add(-overlap)},
		"a node is missing":     {5, []control.LogLine{missing, line}, start},
	} {
		stream := NewStream(time.Time{}, c.tail, start)
		for _, line := range c.lines {
			stream.IsNew(line)
		}
		if got := stream.Resume(); !got.Equal(c.want) {
			t.Errorf("%s: resumes at %v, want %v", name, got, c.want)
		}
		if len(c.lines) > 0 && stream.IsNew(line) {
			t.Errorf("%s: a line is new twice", name)
		}
	}
}
