// Package logtext formats container and access log lines, prefixing each with its origin and
// dropping duplicates. It does not fetch logs.
package logtext

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

// Printer prints log lines. After a reconnect to the daemon, it skips lines that it has already
// printed.
type Printer struct {
	Out, Err io.Writer                      // required
	Colour   func(code, text string) string // required
	JSON     bool                           // print the raw JSON
	Times    bool                           // prefix each line with its timestamp
	NoPrefix bool                           // omit the origin prefix
	Stacks   bool                           // include the stack name in the prefix

	width   int
	newest  map[string]time.Time // timestamp of the last printed line, by origin
	noticed map[string]bool
}

// Print prints one JSON-encoded log line received from the daemon.
func (p *Printer) Print(data []byte) error {
	var line control.LogLine
	if err := json.Unmarshal(data, &line); err != nil {
		return fmt.Errorf("read log line: %w", err)
	}
	if line.Notice != "" {
		return p.printNotice(line.Text)
	}
	origin, name := line.Task, line.Task
	if r := line.Request; r != nil {
		origin, name = line.Node+" "+string(r.Service), cmp.Or(line.Task, string(r.Service))
	}
	if p.isDuplicate(origin, line.At) {
		return nil
	}

	if p.JSON {
		_, err := fmt.Fprintf(p.Out, "%s\n", data)
		return err
	}
	var out strings.Builder
	if !p.NoPrefix {
		out.WriteString(p.prefix(name))
	}
	if p.Times {
		out.WriteString(p.Colour("2", line.At.UTC().Format("2006-01-02T15:04:05.000Z")) + " ")
	}
	out.WriteString(line.Text)
	to := p.Out
	if line.Stderr {
		to = p.Err
	}
	_, err := fmt.Fprintln(to, out.String())
	return err
}

// printNotice reports once why lines are missing. It is not a log line, so it is not part of the JSON.
func (p *Printer) printNotice(text string) error {
	if p.noticed[text] {
		return nil
	}
	if p.noticed == nil {
		p.noticed = map[string]bool{}
	}
	p.noticed[text] = true
	_, err := fmt.Fprintln(p.Err, p.Colour("33", "warning:"), text)
	return err
}

// isDuplicate reports whether a line was already printed before a reconnect. Distinct lines can
// share a timestamp, so only lines strictly older than the newest one from the same origin count as
// duplicates.
func (p *Printer) isDuplicate(origin string, at time.Time) bool {
	if newest, ok := p.newest[origin]; ok && at.Before(newest) {
		return true
	}
	if p.newest == nil {
		p.newest = map[string]time.Time{}
	}
	p.newest[origin] = at
	return false
}

// Last returns the time from which to resume an interrupted stream. The argument is the time at
// which the stream started.
func (p *Printer) Last(since time.Time) time.Time {
	for _, at := range p.newest {
		if at.After(since) {
			since = at.Add(time.Nanosecond)
		}
	}
	return since
}

// prefix returns a line prefix such as "web.1.k3x9q2 | ". It is padded to the widest prefix so far,
// and colored by replica number.
func (p *Printer) prefix(from string) string {
	stack, name, _ := strings.Cut(from, "/")
	switch {
	case from == "":
		name = "-"
	case p.Stacks:
		name = stack + "/" + name
	}
	p.width = max(p.width, len(name))
	slot := name[:max(strings.LastIndex(name, "."), 0)]
	hash := fnv.New32a()
	hash.Write([]byte(slot))
	colors := []string{"36", "33", "32", "35", "34", "96", "93", "92", "95", "94"}
	return p.Colour(colors[hash.Sum32()%uint32(len(colors))], fmt.Sprintf("%-*s |", p.width, name)) + " "
}
