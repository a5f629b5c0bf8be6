package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A walkthrough runs the commands of a documentation page in order.
type walkthrough struct {
	*cluster
	dir           string              // working directory of the commands
	remaining     map[string][]string // commands not yet run, by heading
	blocks        map[string][]string // complete code blocks, by heading
	substitutions map[string]string   // actual values for the placeholders in examples
}

var (
	heading    = regexp.MustCompile(`^## (.*)$`)
	command    = regexp.MustCompile(`^(gitswarm|systemctl|openssl|mv|export) `)
	tokenOrPin = regexp.MustCompile(`GSTKN-1-[0-9a-z]+-[0-9a-z]+|sha256:[0-9a-f]{64}`)
)

// newWalkthrough extracts the commands from a page. A code block that starts with "$ " is a command
// followed by its output; a block without a command is output only.
func newWalkthrough(c *cluster, page string) *walkthrough {
	c.t.Helper()
	text, err := os.ReadFile(page)
	must(c.t, err)
	m := &walkthrough{cluster: c, dir: c.t.TempDir(), remaining: make(map[string][]string), blocks: make(map[string][]string), substitutions: make(map[string]string)}
	title, block, inOutput := "", false, false
	for line := range strings.Lines(string(text)) {
		raw := line
		line = strings.TrimSpace(line)
		if n := len(m.blocks[title]); block && n > 0 && !strings.HasPrefix(line, "```") {
			m.blocks[title][n-1] += raw
		}
		switch {
		case strings.HasPrefix(line, "```"):
			if block, inOutput = !block, line != "```"; block { // blocks with a language contain no commands
				m.blocks[title] = append(m.blocks[title], "")
			}
		case !block && heading.MatchString(line):
			title = heading.FindStringSubmatch(line)[1]
		case !block || inOutput:
		case strings.HasPrefix(line, "$ "):
			m.remaining[title], inOutput = append(m.remaining[title], line[2:]), true
		case command.MatchString(line):
			m.remaining[title] = append(m.remaining[title], line)
		default:
			inOutput = true
		}
	}
	return m
}

// substitute replaces the placeholders in line.
func (m *walkthrough) substitute(line string) string { return replaceWords(line, m.substitutions) }

// replaceWords replaces whole-word matches in line, longest first.
func replaceWords(line string, substitutions map[string]string) string {
	examples := slices.SortedFunc(maps.Keys(substitutions), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b))
	})
	var pairs []string
	for i, example := range examples { // use markers, since a value may contain another placeholder
		mark := fmt.Sprintf("\x00%d\x00", i)
		whole := regexp.MustCompile(`(^|[^\w.-])` + regexp.QuoteMeta(example) + `($|[^\w.])`)
		for whole.MatchString(line) { // adjacent matches share a separator
			line = whole.ReplaceAllString(line, "${1}"+mark+"${2}")
		}
		pairs = append(pairs, mark, substitutions[example])
	}
	return strings.NewReplacer(pairs...).Replace(line)
}

// runNext runs the next command under a heading on h. The command must start with the given prefix
// and exit with the given code.
func (m *walkthrough) runNext(h *lab.Host, title, prefix string, want int) (output string) {
	m.t.Helper()
	return m.runNextWithInput(h, title, prefix, want, "")
}

func (m *walkthrough) runNextWithInput(h *lab.Host, title, prefix string, want int, input string) (output string) {
	m.t.Helper()
	if len(m.remaining[title]) == 0 || !strings.HasPrefix(m.remaining[title][0], prefix) {
		m.t.Fatalf("section %q continues with %q, want %q: update the test to match the page", title, m.remaining[title], prefix)
	}
	line := m.substitute(m.remaining[title][0])
	m.remaining[title] = m.remaining[title][1:]
	return m.runLine(h, line, want, input)
}

// runLine runs a shell line on h. A join token or CA pin in its output replaces the corresponding
// placeholder in later lines.
func (m *walkthrough) runLine(h *lab.Host, line string, want int, input string) (output string) {
	m.t.Helper()
	began := time.Now()
	output, exit := h.Shell(m.t.Context(), m.dir, line, strings.NewReader(input))
	m.t.Logf("%s$ %s (%s)\n%s", h.Name, line, time.Since(began).Round(time.Millisecond), output)
	if exit != want {
		m.t.Errorf("%q exited with %d, want %d", line, exit, want)
	}
	for _, found := range tokenOrPin.FindAllString(output, -1) {
		kind, _, _ := strings.Cut(found, "-")
		if kind == "GSTKN" {
			m.substitutions["GSTKN-1-…"] = found
		} else {
			m.substitutions["sha256:5a0c…"] = found
		}
	}
	return output
}

// expectAllRun checks that every command of the page has been run.
func (m *walkthrough) expectAllRun() {
	m.t.Helper()
	for title, lines := range m.remaining {
		if len(lines) > 0 {
			m.t.Errorf("commands of section %q were not run: %q", title, lines)
		}
	}
}

// waitForOutput reruns command until its output contains want.
func (m *walkthrough) waitForOutput(h *lab.Host, command, want string) {
	m.t.Helper()
	text := ""
	err := lab.Poll(m.t.Context(), time.Minute, command+" prints "+want, func() bool {
		text, _ = h.Shell(m.t.Context(), m.dir, command, nil)
		return strings.Contains(text, want)
	})
	if err != nil {
		m.t.Errorf("%v; last output:\n%s", err, text)
	}
}

func page(name string) string { return filepath.Join("..", "..", "docs", name) }
