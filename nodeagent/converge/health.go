package converge

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/gitswarm/gitswarm/swarm"
)

// What Compose's healthcheck means where it is silent.
const (
	defaultInterval      = 30 * time.Second
	defaultTimeout       = 30 * time.Second
	defaultRetries       = 3
	defaultStartInterval = 5 * time.Second
)

// eager is how soon a container is first probed, and the least gap between two
// probes until it has passed one.
const eager = 250 * time.Millisecond

// probesKept is how many probes a Health remembers.
const probesKept = 5

// outputKept is how much of a probe's output a message repeats, in bytes from its end.
const outputKept = 400

// Health is what the probes of a running container have shown so far.
type Health struct {
	Passed bool    // it has been healthy, and is until it has failed often enough
	Failed int     // failures in a row that count
	Log    []Probe // newest last
}

// Probe is one run of a health check.
type Probe struct {
	At     time.Time
	Exit   int // 0 is well
	Output string
}

// After returns the health after one more probe of a container that started
// then. Until the first success, failures do not count within the start
// period, nor within the first interval: what is probed there is probed early.
func (h Health) After(check swarm.Healthcheck, started time.Time, p Probe) Health {
	log := append(h.Log[:len(h.Log):len(h.Log)], p)
	h.Log = log[max(0, len(log)-probesKept):]

	switch {
	case p.Exit == 0:
		h.Passed, h.Failed = true, 0
	case h.Passed || !p.At.Before(started.Add(lenience(check))):
		h.Failed++
	}
	return h
}

// AfterProbe is Health.After with the two exceptions for a container that has never passed its check.
//
// A success that comes before Docker's first probe may be from a temporary server, which only accepts
// local clients. Where that matters, it counts only if the container listens on the network. And
// failures do not end a container with data before its deadline.
func (o Observed) AfterProbe(startup swarm.Startup, check swarm.Healthcheck, started time.Time, p Probe, listens func() bool) Health {
	next := o.Health.After(check, started, p)
	reloaded := o.Last.State == swarm.TaskHealthy && !o.Last.Unready
	switch {
	case o.Health.Passed, reloaded:
	case p.Exit == 0:
		early := p.At.Before(started.Add(dockerFirstProbe(check)))
		next.Passed = !early || !startup.Awaited && !o.FirstStart || listens()
	case next.failed(check) && p.At.Before(started.Add(startup.Deadline)):
		next.Failed--
	}
	return next
}

// dockerFirstProbe returns how long after its start Docker Engine 25 and later first probe a container.
func dockerFirstProbe(check swarm.Healthcheck) time.Duration {
	if check.StartPeriod > 0 {
		return cmp.Or(check.StartInterval, defaultStartInterval)
	}
	return cmp.Or(check.Interval, defaultInterval)
}

// NextProbe returns when to probe next; last is when the last probe ended, or
// zero. A container that has not passed yet is asked at once and then ever
// more rarely, so that one that is quick to start is healthy quickly.
func (h Health) NextProbe(check swarm.Healthcheck, started, last time.Time) time.Time {
	interval := cmp.Or(check.Interval, defaultInterval)
	if h.Passed {
		if last.IsZero() { // it was healthy before the agent was restarted
			return started
		}
		return last.Add(interval)
	}
	if last.IsZero() {
		return started.Add(min(eager, interval))
	}

	strict := started.Add(lenience(check))
	if !last.Before(strict) {
		return last.Add(interval)
	}
	rarest := interval
	if last.Before(started.Add(check.StartPeriod)) {
		rarest = cmp.Or(check.StartInterval, defaultStartInterval)
	}
	next := last.Add(min(max(last.Sub(started), eager), rarest))
	if next.After(strict) {
		return strict
	}
	return next
}

// lenience is how long after its start a container may fail its probes.
func lenience(check swarm.Healthcheck) time.Duration {
	return max(check.StartPeriod, cmp.Or(check.Interval, defaultInterval))
}

// Command returns the argv of a probe, and how long it may take.
func Command(check swarm.Healthcheck) (argv []string, timeout time.Duration) {
	timeout = cmp.Or(check.Timeout, defaultTimeout)
	if check.Shell {
		return append([]string{"/bin/sh", "-c"}, check.Test...), timeout
	}
	return check.Test, timeout
}

func (h Health) failed(check swarm.Healthcheck) bool {
	return h.Failed >= cmp.Or(check.Retries, defaultRetries)
}

// complaint is what to say of a container that is not given up yet.
func (h Health) complaint() string {
	if len(h.Log) == 0 || h.Log[len(h.Log)-1].Exit == 0 {
		return ""
	}
	return "health check fails: " + h.lastOutput()
}

func (h Health) lastOutput() string {
	if len(h.Log) == 0 {
		return "no health check completed"
	}
	last := h.Log[len(h.Log)-1]
	output := strings.TrimSpace(plain(strings.ToValidUTF8(last.Output, "?")))
	if len(output) > outputKept { // its end says why
		output = "…" + strings.ToValidUTF8(output[len(output)-outputKept:], "")
	}
	if output == "" {
		return fmt.Sprintf("the check exited %d", last.Exit)
	}
	return output
}

// escapes matches ECMA-48 control sequences (colors), control strings (window titles, hyperlinks)
// and other escape sequences (character sets), in that order.
var escapes = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\a\x1b\n]*(\a|\x1b\\)|[ -/]*[0-~])`)

// lineBreaks makes each redraw of a progress bar a line of its own.
var lineBreaks = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// plain is a program's output without what moves the cursor or colours the text of who reads it.
func plain(output string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, lineBreaks.Replace(escapes.ReplaceAllString(output, "")))
}
