package imageedit

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
)

var variableReference = regexp.MustCompile(`\$\{?([A-Za-z_]\w*)`)

// Overridable returns a variable that would leave one of a result's changes without effect if the cluster stored it,
// or "". The result must come from Set.
func (e *Editor) Overridable(ctx context.Context, result Result, change Change) string {
	original := e.original[stackKey{change.Environment, change.Stack}]
	imageWith := func(edits map[string][]byte, name string) string {
		trial := &stack{found: original.found, project: original.project, tree: newOverlay(e.Tree, edits)}
		trial.tree.imagesOnly = true
		trial.project.Stored = map[string]compose.StoredVariable{name: {Value: envfile.StandIn(name), Public: true}}
		e.render(ctx, trial)
		return trial.image(change.Service)
	}
	names := map[string]bool{}
	for _, text := range original.tree.plain {
		for _, match := range variableReference.FindAllSubmatch(text, -1) {
			names[string(match[1])] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		before := imageWith(nil, name)
		if slices.Contains(envfile.StandIns(before), name) && before == imageWith(result.Files, name) {
			return name
		}
	}
	return ""
}
