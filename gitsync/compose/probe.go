package compose

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
)

// Probe loads projects one after another, without the contents of the files that they mount. It is
// for trying out edits to one commit, and is not safe for concurrent use.
type Probe struct {
	Limits Limits // optional

	// InProcess loads without the sandboxed child process, which exists only on Linux. It is for a
	// user's own files, never for a daemon.
	InProcess bool

	worker worker
	known  *keys.Known
}

// Load is like the function Load, but sets only the Stack, Reads and SecretFiles fields of the result.
func (p *Probe) Load(ctx context.Context, tree Tree, project Project) (Loaded, error) {
	from := files.Confine(tree)
	result, err := p.render(ctx, from, project)
	if err != nil {
		return Loaded{}, fmt.Errorf("load stack in directory %q: %w", project.Dir, err)
	}
	reads, redactor := slices.Sorted(maps.Keys(from.Reads)), newRedactor(from, result)
	redactor.loaderFindings(result.Findings)
	if result.refused() {
		return Loaded{}, &Error{Findings: visible(result.Findings), Reads: reads}
	}
	return Loaded{Stack: result.Stack, Reads: reads, SecretFiles: result.secretFiles(), keys: result.Findings, redactor: redactor}, nil
}

func (r rendered) secretFiles() (names []string) {
	for key, name := range r.Paths {
		if strings.HasPrefix(key, "secret:") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (p *Probe) render(ctx context.Context, from *files.Confined, project Project) (rendered, error) {
	if !p.InProcess {
		p.worker.limits = p.Limits.withDefaults()
		return p.worker.render(ctx, from, project)
	}
	if err := ctx.Err(); err != nil {
		return rendered{}, err
	}
	if p.known == nil {
		p.known = keys.Of(Table())
		logrus.SetOutput(io.Discard) // compose-go's warnings repeat the findings
	}
	scratch, err := os.MkdirTemp(p.Limits.Folder, "gitswarm-compose-")
	if err != nil {
		return rendered{}, err
	}
	defer os.RemoveAll(scratch)
	project.Files = slices.Clone(project.Files)
	return render(ctx, p.known, from, project, scratch)
}

// Close ends the child process, if there is one.
func (p *Probe) Close() { p.worker.close() }
