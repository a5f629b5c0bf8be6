package stack

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
)

// These keep `stats --since` on one screen, unless the output is wide.
const (
	chartWidth     = 48
	listChartWidth = 20
	listedServices = 15
	listedChanges  = 5
)

// usageScreen writes the text of `stats --since`.
type usageScreen struct {
	*cli.App
	now   time.Time
	flags historyFlags
}

func (s usageScreen) printf(format string, args ...any) { fmt.Fprintf(s.Stdout, format, args...) }

func (s usageScreen) time(t time.Time) string { return t.In(s.now.Location()).Format("Jan 2 15:04") }

func (s usageScreen) window(since, until time.Time) string {
	if until.After(s.now.Add(-usage.Interval)) {
		return s.time(since) + " to now"
	}
	return s.time(since) + " to " + s.time(until)
}

// rangeFlags repeats the user's time range, for a suggested command.
func (s usageScreen) rangeFlags() string {
	words := []string{"--since", shellwords.Quote(s.flags.since)}
	if s.flags.until != "" {
		words = append(words, "--until", shellwords.Quote(s.flags.until))
	}
	return strings.Join(words, " ")
}

var unavailableReasons = map[string]string{
	chart.Down: "is down", chart.Silent: "did not respond", chart.Outdated: "or its manager runs an older build → gitswarm cluster upgrade",
}

// writeHeading reports whether the range has any usage of services.
func (s usageScreen) writeHeading(subject string, r *chart.UsageRange) bool {
	s.printf("%s, %s\n", s.Paint.Bold(subject), s.window(r.Since, r.Until))
	for i, node := range r.Unavailable {
		if i == listedChanges && s.Output == "" {
			s.printf("the usage on %d more nodes is missing\n", len(r.Unavailable)-i)
			break
		}
		s.printf("the usage on %s is missing: the node %s\n", node.Node, cmp.Or(unavailableReasons[node.Reason], node.Reason))
	}
	if len(r.Totals) == 0 {
		s.printf("no service's usage was recorded in that time; nodes take a sample every %d seconds\n", usage.Interval/time.Second)
	}
	return len(r.Totals) > 0
}

func (s usageScreen) writeStack(stack string, out stackReport) {
	names, subject := slices.Collect(maps.Keys(out.Range.Totals)), stack
	if len(names) == 1 {
		subject += "/" + names[0]
	}
	if s.writeHeading(subject, out.Range) && len(names) == 1 {
		s.writeService(out.Range, out.Services[names[0]], out.Range.Totals[names[0]])
	} else if len(names) > 1 {
		s.writeServices(out.Range, out.Services, stack+"/")
	}
	s.writePaths(out.Paths)
	if out.Comparison != nil {
		s.writeComparison(*out.Comparison)
	} else {
		s.writeChanges(stack, out.Range.Markers)
	}
}

// writeService draws one line for each metric that the service has.
func (s usageScreen) writeService(r *chart.UsageRange, points []usage.ServicePoint, total usage.ServicePoint) {
	type point = usage.ServicePoint
	s.printf("\n")
	draw := func(name string, format func(float64) string, value func(point) (float64, bool), note string) {
		line := serviceLine(r, chartWidth, points, value)
		if line.peak > 0 {
			s.writeLine(name, line, format(line.peak), line.peakAt, note)
		}
	}
	if total.Memory != nil {
		memory := serviceLine(r, chartWidth, points, totalMemory)
		if i := slices.IndexFunc(points, func(p point) bool { return p.At.Equal(memory.peakAt) }); i >= 0 {
			memory.peakAt = cmp.Or(points[i].PeakAt, memory.peakAt) // the step may begin hours before its peak
		}
		s.printf("%-9s %s  peak %s at %s, average %s\n",
			"memory", memory, bytesText(memory.peak), s.time(memory.peakAt), bytesize.Text(*total.Memory))
		limit := ", no limit"
		if total.MemoryLimit > 0 {
			limit = ", limit " + bytesize.Text(total.MemoryLimit)
		}
		replica := serviceLine(r, chartWidth, points, func(p point) (float64, bool) { return float64(p.ReplicaPeak), p.Memory != nil })
		s.writeLine("a replica", replica, bytesize.Text(total.ReplicaPeak), total.PeakAt, limit)
		draw("CPU", shareText, func(p point) (float64, bool) { return p.CPUPeak, p.CPU != nil }, ", average "+shareText(*total.CPU))
	}
	draw("throttled", shareText, func(p point) (float64, bool) { return p.Throttled, p.CPU != nil }, "")
	draw("volumes", bytesText, func(p point) (float64, bool) { return float64(p.Volumes), p.Volumes > 0 }, "")
	draw("network", func(v float64) string { return bytesText(v) + "/s" }, func(p point) (float64, bool) {
		return *cmp.Or(p.Received, new(0.0)) + *cmp.Or(p.Sent, new(0.0)), p.Sent != nil
	}, "")
	draw("requests", rateText, func(p point) (float64, bool) { return p.Requests, true }, ", average "+rateText(total.Requests))
	draw("errors", shareText, failedShare, ", overall "+orDash(shareText)(failedShare(total)))
	draw("p95", secondsText, func(p point) (float64, bool) { return p.Latency, p.Latency > 0 }, ", overall "+secondsText(total.Latency))
	s.writeMarkers(r)
}

func (s usageScreen) writeLine(name string, line *sparkline, peak string, at time.Time, note string) {
	s.printf("%-9s %s  peak %s at %s%s\n", name, line, peak, s.time(at), note)
}

// writeMarkers draws the markers below charts, and the time axis.
func (s usageScreen) writeMarkers(r *chart.UsageRange) {
	width := newSparkline(r, chartWidth).width()
	for _, row := range []struct{ kind, name string }{{chart.OOMKill, "OOM kills"}, {chart.Restart, "restarts"}, {chart.Change, "changes"}} {
		marks, count, last := []rune(strings.Repeat(" ", width)), int64(0), time.Time{}
		for _, m := range r.Markers {
			if m.Kind != row.kind {
				continue
			}
			column := newSparkline(r, chartWidth).column(m.At)
			if count, last = count+max(m.Count, 1), m.At; m.Kind != chart.Change || len(m.Regressions) > 0 {
				marks[column] = '!'
			} else if marks[column] == ' ' {
				marks[column] = '|'
			}
		}
		if count > 0 {
			s.printf("%-9s %s  %d, last at %s\n", row.name, string(marks), count, s.time(last))
		}
	}
	if from, to, _ := strings.Cut(s.window(r.Since, r.Until), " to "); len(from)+len(to) < width {
		s.printf("%-9s %s%*s\n", "", from, width-len(from), to)
	}
}

// writeServices lists services, the one with the most memory first. Their names lack prefix.
func (s usageScreen) writeServices(r *chart.UsageRange, series map[string][]usage.ServicePoint, prefix string) {
	byMemory := slices.SortedFunc(maps.Keys(r.Totals), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.Totals[b].MemoryPeak, r.Totals[a].MemoryPeak), cmp.Compare(a, b))
	})
	names := byMemory
	if len(names) > listedServices && s.Output == "" {
		names = mostNotable(byMemory, r.Totals)
	}
	headers := []string{"SERVICE", "MEMORY", "PEAK", "AT", "CPU", "REQUESTS", "ERRORS", "P95", "RESTARTS"}
	if len(series) > 0 {
		headers = slices.Insert(headers, 1, "MEMORY OVER TIME")
	}
	list := s.Table(headers...)
	for _, name := range names {
		total := r.Totals[name]
		row := []string{
			name, "-", "-", "-", "-", orDash(rateText)(total.Requests, total.Requests > 0), orDash(shareText)(failedShare(total)),
			orDash(secondsText)(total.Latency, total.Latency > 0), strconv.FormatInt(total.Restarts, 10),
		}
		if total.Memory != nil {
			copy(row[1:], []string{bytesize.Text(*total.Memory), bytesize.Text(total.MemoryPeak), s.time(total.PeakAt), shareText(*total.CPU)})
		}
		if total.OOMKills > 0 {
			row[len(row)-1] += " (" + cli.Plural(int(total.OOMKills), "OOM kill") + ")"
		}
		if len(series) > 0 {
			row = slices.Insert(row, 1, serviceLine(r, listChartWidth, series[name], totalMemory).String())
		}
		list.Add(row...)
	}
	s.printf("\n")
	list.Write(s.Stdout)
	if len(names) < len(byMemory) {
		s.printf("and %d more; -o wide lists all\n", len(byMemory)-len(names))
	}
	s.printf("to see one service over time → gitswarm stats %s %s\n", prefix+names[0], s.rangeFlags())
}

// mostNotable returns the services that lead in some column, in the order of byMemory.
func mostNotable(byMemory []string, totals map[string]usage.ServicePoint) []string {
	const leaders = 2
	chosen := map[string]bool{}
	for _, value := range []func(usage.ServicePoint) float64{
		func(p usage.ServicePoint) float64 { return *cmp.Or(p.CPU, new(0.0)) },
		func(p usage.ServicePoint) float64 { return p.Errors },
		func(p usage.ServicePoint) float64 { return p.Latency },
		func(p usage.ServicePoint) float64 { return float64(p.Restarts + p.OOMKills) },
	} {
		ranked := slices.SortedStableFunc(slices.Values(byMemory), func(a, b string) int { return cmp.Compare(value(totals[b]), value(totals[a])) })
		for _, name := range ranked[:leaders] {
			chosen[name] = true
		}
	}
	for i := 0; len(chosen) < listedServices; i++ {
		chosen[byMemory[i]] = true
	}
	return slices.DeleteFunc(slices.Clone(byMemory), func(name string) bool { return !chosen[name] })
}

func (s usageScreen) writeNodes(out chart.NodeUsage) {
	hasServices := s.writeHeading(cmp.Or(s.flags.node, "all services"), out.Range)
	for _, points := range out.Nodes {
		if s.flags.node != "" && len(points) > 0 {
			s.writeNode(out.Range, points)
		}
	}
	if hasServices {
		s.writeServices(out.Range, out.Services, "")
	}
}

func (s usageScreen) writeNode(r *chart.UsageRange, points []usage.NodePoint) {
	memory, cpu, disk := newSparkline(r, chartWidth), newSparkline(r, chartWidth), newSparkline(r, chartWidth)
	var peakAt time.Time
	for _, p := range points {
		if memory.add(p.At, float64(p.MemoryPeak)); memory.peakAt.Equal(p.At) {
			peakAt = p.PeakAt
		}
		cpu.add(p.At, p.CPUPeak)
		disk.add(p.At, float64(p.Disk))
	}
	last := points[len(points)-1]
	s.printf("\n")
	s.writeLine("memory", memory, bytesText(memory.peak)+" of "+bytesText(float64(last.MemoryTotal)), peakAt, "")
	s.writeLine("CPU", cpu, shareText(cpu.peak), cpu.peakAt, "")
	s.writeLine("disk", disk, bytesText(disk.peak)+" of "+bytesText(float64(last.DiskTotal)), disk.peakAt, "")
	s.writeMarkers(r)
}

var regressionTexts = map[string]struct {
	name   string
	format func(float64) string
}{
	chart.Memory: {"memory", bytesText}, chart.Errors: {"errors", shareText},
	chart.Latency: {"p95 latency", secondsText}, chart.LatencyMean: {"mean latency", secondsText},
}

// writeChanges lists the changes with which something got worse, and the newest ones.
func (s usageScreen) writeChanges(stack string, markers []chart.UsageMarker) {
	changes := slices.DeleteFunc(slices.Clone(markers), func(m chart.UsageMarker) bool { return m.Kind != chart.Change })
	if len(changes) == 0 {
		return
	}
	s.printf("\n")
	hidden, suspect := 0, changes[len(changes)-1].Change
	for i, m := range changes {
		if !mayBeToBlame(changes, i) && i < len(changes)-listedChanges && s.Output == "" {
			hidden++
			continue
		}
		s.printf("%s\n", s.changeText(m))
		for _, r := range m.Regressions {
			text, known := regressionTexts[r.Metric]
			if !known {
				continue
			}
			s.printf("  ! %s of %s rose from %s to %s", text.name, r.Service, text.format(r.Before), text.format(r.After))
			if suspect = m.Change; r.Earliest != "" {
				s.printf(", with this change or an earlier one from %s on", r.Earliest)
			}
			s.printf("\n")
		}
	}
	if hidden > 0 {
		s.printf("and %s; -o wide lists all\n", cli.Plural(hidden, "other change"))
	}
	if suspect != "" {
		s.printf("to compare before and after a change → gitswarm stats %s --since %s\n", stack, suspect)
	}
}

// mayBeToBlame reports whether a change is among the possible causes of a regression.
func mayBeToBlame(changes []chart.UsageMarker, i int) bool {
	for n := i; n < len(changes); n++ {
		for _, r := range changes[n].Regressions {
			startsLater := slices.ContainsFunc(changes[i+1:n+1], func(m chart.UsageMarker) bool { return m.Change == r.Earliest })
			if n == i || r.Earliest != "" && !startsLater {
				return true
			}
		}
	}
	return false
}

// changeText returns a line such as "c-17  Dec 26 01:31  commit main@81af14c by Ana: cache rendered pages".
func (s usageScreen) changeText(m chart.UsageMarker) string {
	text := cmp.Or(m.ChangeKind, "rollout")
	if m.Revision != "" && m.ChangeKind != "variables" {
		text += " " + cli.ShortRevision(m.Revision)
	}
	if m.Author != "" {
		text += " by " + m.Author
	}
	if summary, _, _ := strings.Cut(m.Summary, "\n"); summary != "" {
		text += ": " + summary
	}
	if m.Outcome != "succeeded" {
		text += " (" + m.Outcome + ")"
	}
	return fmt.Sprintf("%s  %-12s  %s", s.Paint.Bold(fmt.Sprintf("%-5s", cli.OrDash(m.Change))), s.time(m.At), text)
}

func (s usageScreen) writeComparison(c chart.UsageComparison) {
	s.printf("\n%s\n", s.changeText(c.Change))
	if len(c.Services) == 0 {
		s.printf("there is nothing to compare, because the change has reached no container\n")
		return
	}
	s.printf("before: %s; after: %s\n", s.window(c.Before.Since, c.Before.Until), s.window(c.After.Since, c.After.Until))
	list := s.Table("SERVICE", "METRIC", "BEFORE", "AFTER", "RESULT")
	for _, service := range c.Services {
		add := func(name string, m chart.ComparedMetric, format func(float64) string) {
			text := func(value *float64) string { return orDash(format)(*cmp.Or(value, new(0.0)), value != nil) }
			list.Add(service.Service, name, text(m.Before), text(m.After), cli.Pick(m.Verdict == chart.Unknown, "too little data", m.Verdict))
		}
		add("memory", service.Memory, bytesText)
		add("peak of a replica", service.ReplicaPeak, bytesText)
		if service.Errors.Before == nil && service.Errors.After == nil {
			add("latency and errors", service.Errors, shareText)
			continue
		}
		add("p95 latency", service.Latency, secondsText)
		add("mean latency", service.LatencyMean, secondsText)
		add("errors", service.Errors, shareText)
	}
	list.Write(s.Stdout)
}

func totalMemory(p usage.ServicePoint) (float64, bool) { return float64(p.MemoryPeak), p.Memory != nil }

func failedShare(p usage.ServicePoint) (float64, bool) { return p.Errors / p.Requests, p.Requests > 0 }

func orDash(format func(float64) string) func(value float64, known bool) string {
	return func(value float64, known bool) string { return cli.Pick(known, format(value), "-") }
}

func bytesText(bytes float64) string { return bytesize.Text(int64(bytes)) }

func shareText(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }

func rateText(perSecond float64) string {
	if perSecond < 1 {
		return fmt.Sprintf("%.1f/min", 60*perSecond)
	}
	return fmt.Sprintf("%.1f/s", perSecond)
}

func secondsText(seconds float64) string {
	if seconds < 1 {
		return fmt.Sprintf("%.0fms", max(1000*seconds, 1))
	}
	return fmt.Sprintf("%.1fs", seconds)
}
