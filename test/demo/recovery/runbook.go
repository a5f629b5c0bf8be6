package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

const (
	runbookPage    = "docs/guides/disaster-recovery.md"
	runbookSection = "Recover a lost site"
)

var codeBlock = regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$")

// A runbook runs the commands of runbookSection as written and in order, which keeps the page correct.
type runbook struct {
	teller    *narrator.Teller
	remaining []string
}

// loadRunbook reads the commands, and replaces the page's example values.
func loadRunbook(ctx context.Context, teller *narrator.Teller, values *strings.Replacer) (*runbook, error) {
	root, err := lab.ModuleRoot(ctx)
	if err != nil {
		return nil, err
	}
	page, err := os.ReadFile(filepath.Join(root, runbookPage))
	if err != nil {
		return nil, err
	}
	_, section, found := strings.Cut(string(page), "\n## "+runbookSection+"\n")
	if !found {
		return nil, fmt.Errorf("%s has no section %q", runbookPage, runbookSection)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	r := &runbook{teller: teller}
	for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
		for line := range strings.Lines(block[1]) {
			r.remaining = append(r.remaining, values.Replace(strings.TrimSpace(line)))
		}
	}
	return r, nil
}

// next runs the next command in dir on each host, and returns the last output. The command must
// start with prefix and exit with 0.
func (r *runbook) next(ctx context.Context, dir, prefix string, hosts ...*lab.Host) (output string, err error) {
	if len(r.remaining) == 0 || !strings.HasPrefix(r.remaining[0], prefix) {
		return "", fmt.Errorf("%s continues with %q, want %q: update the demo to match the page", runbookPage, r.remaining, prefix)
	}
	command := r.remaining[0]
	r.remaining = r.remaining[1:]
	for _, h := range hosts {
		r.teller.Say("%s$ %s", h.Name, command)
		var exit int
		output, exit = h.Shell(ctx, dir, command, nil)
		for line := range strings.Lines(output) {
			r.teller.Say("  %s", strings.TrimRight(line, "\n"))
		}
		if exit != 0 {
			return output, fmt.Errorf("%q exited with %d on %s", command, exit, h.Name)
		}
	}
	return output, nil
}

// run runs one command for each prefix on h.
func (r *runbook) run(ctx context.Context, dir string, h *lab.Host, prefixes ...string) error {
	for _, prefix := range prefixes {
		if _, err := r.next(ctx, dir, prefix, h); err != nil {
			return err
		}
	}
	return nil
}

// checkAllRun fails if the section has commands that the demo did not run.
func (r *runbook) checkAllRun() error {
	if len(r.remaining) > 0 {
		return fmt.Errorf("commands of %s were not run: %q", runbookPage, r.remaining)
	}
	return nil
}
