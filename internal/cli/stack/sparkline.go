package stack

import (
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

// sparkline is a chart on one line. A column shows the largest of its values, so that no peak is lost, and a
// column without a value stays empty.
type sparkline struct {
	since   time.Time
	step    time.Duration
	steps   int
	columns []float64 // negative without a value
	peak    float64
	peakAt  time.Time
}

func newSparkline(r *chart.UsageRange, maxWidth int) *sparkline {
	step := time.Duration(max(r.Step, 1)) * time.Second
	steps := max(int(r.Until.Sub(r.Since)/step), 1)
	return &sparkline{since: r.Since, step: step, steps: steps, columns: slices.Repeat([]float64{-1}, min(steps, maxWidth))}
}

func serviceLine(r *chart.UsageRange, maxWidth int, points []usage.ServicePoint, value func(usage.ServicePoint) (float64, bool)) *sparkline {
	line := newSparkline(r, maxWidth)
	for _, p := range points {
		if v, known := value(p); known {
			line.add(p.At, v)
		}
	}
	return line
}

func (s *sparkline) width() int { return len(s.columns) }

func (s *sparkline) column(at time.Time) int {
	return min(max(int(at.Sub(s.since)/s.step), 0), s.steps-1) * s.width() / s.steps
}

func (s *sparkline) add(at time.Time, value float64) {
	s.columns[s.column(at)] = max(s.columns[s.column(at)], value)
	if value > s.peak || s.peakAt.IsZero() {
		s.peak, s.peakAt = value, at
	}
}

// String scales the columns from zero to the peak.
func (s *sparkline) String() string {
	bars, line := []rune("▁▂▃▄▅▆▇█"), make([]rune, s.width())
	for i, value := range s.columns {
		switch {
		case value < 0:
			line[i] = ' '
		case value == 0:
			line[i] = bars[0]
		default:
			line[i] = bars[int(math.Round(value/s.peak*float64(len(bars)-1)))]
		}
	}
	return string(line)
}
