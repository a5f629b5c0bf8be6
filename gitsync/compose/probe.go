package compose

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/util/codec"
)

// Probe loads projects one after another, without the contents of the files that they mount. It is
// for trying out edits to one commit, and is not safe for concurrent use.
type Probe struct {
	Limits Limits // optional

	// InProcess loads without the sandboxed child process, which exists only on Linux. It is for a
	// user's own files, never for a daemon.
	InProcess bool

	worker worker
}

// Load is like the function Load, but sets only the Stack, Reads, SecretFiles and Outline fields of the result.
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
	return Loaded{
		Stack: result.Stack, Reads: reads, SecretFiles: result.secretFiles(), Outline: result.describe(project, from),
		keys: result.Findings, redactor: redactor,
	}, nil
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
	p.worker.limits = p.Limits.withDefaults()
	p.worker.limits.inProcess = p.InProcess || p.Limits.inProcess
	return p.worker.render(ctx, from, project)
}

// knownKeys indexes the key table for loads in this process.
var knownKeys = sync.OnceValue(func() *keys.Known {
	logrus.SetOutput(io.Discard) // compose-go's warnings repeat the findings
	return keys.Of(Table())
})

func renderInProcess(ctx context.Context, folder string, from *files.Confined, project Project) (rendered, error) {
	scratch, err := os.MkdirTemp(folder, "gitswarm-compose-")
	if err != nil {
		return rendered{}, err
	}
	defer os.RemoveAll(scratch)
	project.Files = slices.Clone(project.Files)
	result, err := render(ctx, knownKeys(), from, project, scratch)
	if err != nil {
		return result, err
	}
	data, err := codec.Encode(frame{Done: &result})
	if err != nil {
		return result, err
	}
	if _, err := decodeFrame(data); errors.Is(err, errNotText) { // as it would from a child
		return refusedWhole(project, errNotText.Error()), nil
	}
	return result, nil
}

// Close ends the child process, if there is one.
func (p *Probe) Close() { p.worker.close() }
