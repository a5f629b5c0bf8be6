// Package logtext formats container and access log lines, prefixing each with its origin and
// dropping duplicates. It does not fetch logs.
package logtext

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/logcursor"
)

// Printer prints log lines with their bytes unchanged. After Cursor.Resume, it skips lines that it has
// already printed.
type Printer struct {
	Out, Err io.Writer                      // required
	Colour   func(code, text string) string // required
	JSON     bool                           // print the raw JSON
	Times    bool                           // prefix each line with its timestamp
	NoPrefix bool                           // omit the origin prefix
	Stacks   bool                           // include the stack name in the prefix

	Cursor *logcursor.Stream // required

	width      int
	noticed    map[string]bool
	unfinished []*control.LogLine // with Raw set; at most one for each task and stream
}

// maxLineBytes is the length at which a line is broken. Until its end arrives, a line is kept in memory,
// so that other replicas cannot interrupt it.
const maxLineBytes = 256 << 20

// Print prints one JSON-encoded log line received from the daemon.
func (p *Printer) Print(data []byte) error {
	var line control.LogLine
	if err := json.Unmarshal(data, &line); err != nil {
		return fmt.Errorf("read log line: %w", err)
	}
	switch {
	case !p.Cursor.IsNew(line):
		return nil
	case line.Notice != "":
		return p.printNotice(line.Text)
	case p.JSON:
		_, err := fmt.Fprintf(p.Out, "%s\n", data)
		return err
	}
	line.Raw = line.Bytes()
	if at := slices.IndexFunc(p.unfinished, func(l *control.LogLine) bool { return l.Task == line.Task && l.Stderr == line.Stderr }); at >= 0 {
		line.Raw = append(p.unfinished[at].Raw, line.Raw...)
		p.unfinished = slices.Delete(p.unfinished, at, at+1)
	}
	if line.Partial && len(line.Raw) < maxLineBytes {
		p.unfinished = append(p.unfinished, &line)
		return nil
	}
	return p.printLine(&line)
}

// Flush prints the lines whose end has not arrived.
func (p *Printer) Flush() (err error) {
	for _, line := range p.unfinished {
		err = cmp.Or(err, p.printLine(line))
	}
	p.unfinished = nil
	return err
}

func (p *Printer) printLine(line *control.LogLine) error {
	name := line.Task
	if line.Request != nil {
		name = cmp.Or(name, string(line.Request.Service))
	}
	var out []byte
	if !p.NoPrefix {
		out = append(out, p.prefix(name)...)
	}
	if p.Times {
		out = append(out, p.Colour("2", line.At.UTC().Format("2006-01-02T15:04:05.000Z"))+" "...)
	}
	to := p.Out
	if line.Stderr {
		to = p.Err
	}
	_, err := to.Write(append(append(out, line.Raw...), '\n'))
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
