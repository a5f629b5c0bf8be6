package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

const module = "github.com/gitswarm/gitswarm/"

// An event is a line of `go test -json`; see `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Key, Value                    string // of an attribute
	Elapsed                       float64
}

// packageRun is what is known about a package whose tests are running.
type packageRun struct {
	output map[string][]string      // of tests that have not ended; the key "" holds the package's own
	order  []string                 // tests, as they started
	queued map[string]time.Duration // how long a test waited for its turn, from its attribute "queued"
	failed bool
}

type report struct {
	out      io.Writer
	verbose  bool
	packages map[string]*packageRun
	results  []result
}

var (
	// framing matches the lines that go test prints only in verbose mode.
	framing = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME|ATTR) |\s*--- (PASS|SKIP): |PASS\n)`)
	logLine = regexp.MustCompile(`^\s+\w+\.go:\d+: (.*)`)
)

func newReport(out io.Writer, verbose bool) *report {
	return &report{out: out, verbose: verbose, packages: map[string]*packageRun{}}
}

// add handles one line of input. Compiler errors and lines that are not events pass through.
func (r *report) add(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil {
		e.Output = string(line)
	}
	if e.Package == "" {
		fmt.Fprint(r.out, e.Output)
		return
	}
	e.Package = strings.TrimPrefix(e.Package, module)
	p := r.packages[e.Package]
	if p == nil {
		p = &packageRun{output: map[string][]string{}, queued: map[string]time.Duration{}}
		r.packages[e.Package] = p
	}
	switch e.Action {
	case "run":
		p.order, p.output[e.Test] = append(p.order, e.Test), nil
	case "attr":
		if wait, err := time.ParseDuration(e.Value); err == nil && e.Key == "queued" {
			p.queued[e.Test] = wait
		}
	case "output":
		if !framing.MatchString(e.Output) {
			p.output[e.Test] = append(p.output[e.Test], e.Output)
		}
	case passed, failed, skipped:
		if e.Test == "" {
			r.endPackage(p, e)
		} else {
			r.endTest(p, e)
		}
	}
}

func (r *report) endTest(p *packageRun, e event) {
	output := p.output[e.Test]
	delete(p.output, e.Test)
	res := result{Outcome: e.Action, Package: e.Package, Test: e.Test, Seconds: e.Elapsed - p.queued[e.Test].Seconds()}
	switch e.Action {
	case failed:
		p.failed, res.Messages = true, firstMessages(output)
	case skipped:
		res.Reason = cmp.Or(lastMessage(output), "no reason given")
	}
	if e.Action == failed || r.verbose {
		r.print(output)
	}
	r.results = append(r.results, res)
}

func (r *report) endPackage(p *packageRun, e event) {
	delete(r.packages, e.Package)
	own := p.output[""]
	switch e.Action {
	case failed:
		for _, test := range p.order {
			r.print(p.output[test]) // tests that a timeout or a crash interrupted
		}
		r.print(own)
		if !p.failed {
			r.results = append(r.results, result{Outcome: failed, Package: e.Package})
		}
	case passed:
		for _, line := range own {
			if reason, found := strings.CutPrefix(line, privileges.PackageSkipped); found {
				r.results = append(r.results, result{Outcome: skipped, Package: e.Package, Reason: strings.TrimSpace(reason)})
				return
			}
		}
		if !r.verbose {
			own = own[max(0, len(own)-1):] // the line "ok"
		}
		r.print(own)
	}
}

func (r *report) print(lines []string) { fmt.Fprint(r.out, strings.Join(lines, "")) }

// firstMessages returns the start of a failed test's first messages. They name the failure, whereas
// the later ones are usually diagnostics, such as the logs of daemons.
func firstMessages(output []string) (messages []string) {
	const maxLines, maxDetails, maxLength = 24, 14, 300
	begun := 0
	for _, line := range output {
		begins := logLine.MatchString(line)
		if begins {
			begun++
		}
		// The rest of the first message is often the output of the command that failed.
		detail := begun == 1 && len(messages) <= maxDetails && strings.HasPrefix(line, "        ")
		if len(messages) < maxLines && (begins || detail) {
			messages = append(messages, fmt.Sprintf("%.*s", maxLength, strings.TrimSpace(line)))
		}
	}
	return messages
}

// lastMessage returns the first line of what a test logged last.
func lastMessage(output []string) string {
	for _, line := range slices.Backward(output) {
		if found := logLine.FindStringSubmatch(line); found != nil {
			return found[1]
		}
	}
	return ""
}
