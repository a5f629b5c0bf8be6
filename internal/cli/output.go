package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2/yaml"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Palette applies ANSI colors to text. The value false disables colors.
type Palette bool

// Code wraps text in an ECMA-48 SGR code, such as "31" for red.
func (p Palette) Code(code, text string) string {
	if !p || text == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Red highlights errors.
func (p Palette) Red(text string) string { return p.Code("31", text) }

// Green highlights success.
func (p Palette) Green(text string) string { return p.Code("32", text) }

// Yellow highlights warnings.
func (p Palette) Yellow(text string) string { return p.Code("33", text) }

// Cyan highlights operations in progress.
func (p Palette) Cyan(text string) string { return p.Code("36", text) }

// Faint dims secondary information.
func (p Palette) Faint(text string) string { return p.Code("2", text) }

// Bold highlights table headers.
func (p Palette) Bold(text string) string { return p.Code("1", text) }

// State colors a state name by severity. Other text is returned unchanged.
func (p Palette) State(text string) string {
	switch text {
	case "healthy", "synced", "ready", "running", "complete", "active", "ok", "succeeded":
		return p.Green(text)
	case "down", "failed", "rolled-back", "refused", "rejected", "fail", "lost", "build-failed":
		return p.Red(text)
	case "degraded", "rolling", "waiting", "paused", "suspended", "stale", "detached", "unknown", "warn", "starting", "preparing",
		"progressing", "rolling-back", "superseded", "drained", "building", "queued", "copying":
		return p.Yellow(text)
	}
	return text
}

// Problem colors a problem kind by severity and pads it to four columns.
func (p Palette) Problem(kind string) string {
	padded := fmt.Sprintf("%-4s", kind)
	switch kind {
	case "ROLL":
		return p.Cyan(padded)
	case "WARN", "ASK", "WAIT", "HOLD":
		return p.Yellow(padded)
	}
	return p.Red(padded)
}

// Table prints aligned columns. Color codes do not count toward a column's width.
type Table struct {
	paint     Palette
	headers   []string
	MinWidths []int // minimum width of each column
	rows      [][]string
}

// Table returns an empty table with the given column headers.
func (a *App) Table(headers ...string) *Table {
	return &Table{paint: a.Paint, headers: headers, MinWidths: make([]int, len(headers))}
}

// Add appends a row with one cell per column. Line breaks are replaced by spaces, because a cell
// can contain container output.
func (t *Table) Add(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = strings.Join(strings.FieldsFunc(cell, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
	}
	t.rows = append(t.rows, row)
}

// Write prints the table to w. The header is printed even if there are no rows.
func (t *Table) Write(w io.Writer) {
	widths := make([]int, len(t.headers))
	for i, header := range t.headers {
		widths[i] = max(utf8.RuneCountInString(header), t.MinWidths[i])
		for _, row := range t.rows {
			widths[i] = max(widths[i], utf8.RuneCountInString(row[i]))
		}
	}
	t.line(w, t.headers, widths, t.paint.Bold)
	for _, row := range t.rows {
		t.line(w, row, widths, t.paint.State)
	}
}

func (t *Table) line(w io.Writer, cells []string, widths []int, paint func(string) string) {
	var line strings.Builder
	for i, cell := range cells {
		line.WriteString(paint(cell))
		if i < len(cells)-1 {
			line.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+2))
		}
	}
	fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
}

// Show prints a value as JSON or YAML if -o selects one of those formats. Otherwise it calls the
// text function.
func (a *App) Show(value any, text func(wide bool)) error {
	switch a.Output {
	case "json", "yaml":
		return a.Encode(value, a.Output)
	}
	text(a.Output == "wide")
	return nil
}

// Encode prints value in the given format, "json" or "yaml".
func (a *App) Encode(value any, format string) error {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(value); err != nil {
		return fmt.Errorf("encode output: %w", err)
	}
	if format == "yaml" {
		if a.yamlWritten {
			fmt.Fprintln(a.Stdout, "---")
		}
		a.yamlWritten = true
		if err := yaml.Convert(a.Stdout, &data); err != nil {
			return fmt.Errorf("write response as YAML: %w", err)
		}
		return nil
	}
	_, err := a.Stdout.Write(data.Bytes())
	return err
}

// Ago formats a past time relative to now, such as "4m ago". It returns "-" for the zero time.
func Ago(now, then time.Time) string {
	if then.IsZero() {
		return "-"
	}
	return status.Ago(now.Sub(then)) + " ago"
}

// TimeLeft formats the time until an expiry. It allows for the time that has passed since the expiry
// was set, so that a lifetime of seven days shows as "7d" at first, not as "6d".
func TimeLeft(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		d = d.Round(time.Hour)
	case d >= time.Hour:
		d = d.Round(time.Minute)
	}
	return status.Ago(d)
}

// Elapsed formats the duration between two times, such as "12s". It returns "-" if there is no end
// time.
func Elapsed(began time.Time, ended *time.Time) string {
	if ended == nil {
		return "-"
	}
	return status.Ago(ended.Sub(began))
}

// Plural formats a count with its noun, such as "1 stack" or "2 stacks".
func Plural(n int, noun string) string { return prose.Plural(n, noun) }

// OrDash returns text, or "-" if text is empty.
func OrDash(text string) string {
	return cmp.Or(text, "-")
}

// ShortDigest returns the first 12 hex digits of digest.
func ShortDigest(digest string) string {
	_, hex, _ := strings.Cut(digest, ":")
	return hex[:min(len(hex), 12)]
}

// ShortRevision abbreviates a revision, such as "main@3f2c91a".
func ShortRevision(revision string) string { return swarm.Revision(revision).Short() }

// FormatLabels formats labels in name order, such as "disk=ssd,zone=eu".
func FormatLabels(labels map[string]string) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		texts = append(texts, name+"="+labels[name])
	}
	return strings.Join(texts, ",")
}

// ForEach runs an action for each name and prints the results. With a single name, it returns the
// action's error. With several names, it prints each error and continues, then returns exit code 1
// if any action failed.
func ForEach(a *App, names []string, act func(client *Client, name string) (control.Done, error)) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	failed := false
	for _, name := range names {
		done, err := act(client, name)
		switch {
		case err != nil && len(names) == 1:
			return err
		case err != nil:
			if a.ExplainName != nil {
				err = a.ExplainName(name, err)
			}
			fmt.Fprintf(a.Stderr, "%s %s: %v\n", a.Paint.Red("gitswarm:"), name, err)
			failed = true
		case a.Output == "json" || a.Output == "yaml":
			if err := a.Encode(done, a.Output); err != nil {
				return err
			}
		default:
			fmt.Fprintln(a.Stdout, done.Text)
		}
	}
	if failed {
		return &ExitError{Code: 1}
	}
	return nil
}

// Pick returns a if first is true, and b otherwise.
func Pick(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}
