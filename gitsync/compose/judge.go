package compose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/swarm"
)

// Judge says what becomes of each key of projects that were found already. It
// fails only if the tree cannot be read; what is wrong with a file is in its
// report.
func Judge(ctx context.Context, limits Limits, tree Tree, projects []Project) (Report, error) {
	return JudgeBy(ctx, limits, tree, projects, nil)
}

// JudgeBy is Judge by further rules, which say what offends of a stack; nil for none.
// Place tells where its files write a key of a service.
func JudgeBy(ctx context.Context, limits Limits, tree Tree, projects []Project,
	rules func(stack swarm.Stack, place func(service, key string) (file string, line int)) []swarm.Finding,
) (Report, error) {
	worker := worker{limits: limits.withDefaults()}
	defer worker.close()
	report := Report{Files: []FileReport{}}
	for _, project := range projects {
		from := files.Confine(tree)
		if project.EnvLint == LintWorkTree {
			from.OmitIgnored(inside(project.Dir, ".env")) // it stands in for the stored variables
		}
		result, err := worker.render(ctx, from, project)
		if err != nil {
			return Report{}, fmt.Errorf("validate %s: %w", project.Files[0], err)
		}
		redactor := newRedactor(from, result)
		redactor.loaderFindings(result.Findings)
		result = reportEncrypted(from, stored(tree, scanDirectories(tree, result)))
		result.Findings = append(result.Findings, buildLeaks(from, result)...)
		if rules != nil && !result.refused() {
			loaded := Loaded{keys: result.Findings, redactor: redactor}
			for _, found := range rules(result.Stack, loaded.Place) {
				found.Text = loaded.Hide(found.Text)
				result.Findings = append(result.Findings, found)
			}
		}
		file := fileReport(project, result)
		file.Reads = slices.Sorted(maps.Keys(from.Reads))
		report.Files = append(report.Files, file)
	}
	slices.SortFunc(report.Files, func(a, b FileReport) int { return cmp.Compare(a.File, b.File) })
	return report, nil
}
