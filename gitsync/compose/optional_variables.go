package compose

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/swarm"
)

// Docker Compose replaces an unset ${NAME} with an empty string, and some files rely on that for hundreds of
// optional settings. Here each is an error, so they are reported together.

// noteOptional records the variables of a value if the problem that was added last is only that they are not set.
func (l *loading) noteOptional(value string, env interpolate.Lookup) {
	var names []string
	lookup := func(name string) (string, bool) {
		text, set := env(name)
		return text, set || slices.Contains(names, name)
	}
	for len(names) <= maxNamedVariables {
		_, err := expand(value, lookup)
		if err == nil {
			break
		}
		unset, ok := errors.AsType[*interpolate.UnsetError](err)
		if !ok || unset.Reason != "" || slices.Contains(names, unset.Name) || neverEmpty(unset.Name) {
			return // an empty value is not the remedy
		}
		names = append(names, unset.Name)
	}
	if l.optional == nil {
		l.optional = map[swarm.Finding][]string{}
	}
	l.optional[position(l.problems[len(l.problems)-1])] = names
}

// neverEmpty reports whether a variable has a value wherever the file is meant to run, such as one of the shell.
func neverEmpty(name string) bool {
	return strings.HasPrefix(name, "GITSWARM_PREVIEW") || slices.Contains([]string{"HOME", "PWD", "USER"}, name)
}

// position identifies a finding even after its text has been redacted.
func position(f swarm.Finding) swarm.Finding {
	return swarm.Finding{Rule: f.Rule, Class: f.Class, File: f.File, Line: f.Line}
}

// mergeOptionalProblems reports several unset variables once, at the first place that uses one.
func (l *loading) mergeOptionalProblems() {
	unset := map[string]bool{}
	isOptional := func(f swarm.Finding) bool {
		return f.Code == swarm.FindingUnsetVariable && len(l.optional[position(f)]) > 0
	}
	for _, f := range l.problems {
		if isOptional(f) {
			for _, name := range l.optional[position(f)] {
				unset[name] = true
			}
		}
	}
	if len(unset) < 2 {
		return
	}
	at := slices.IndexFunc(l.problems, isOptional)
	merged := l.problems[at]
	empty := strings.Join(slices.Sorted(maps.Keys(unset)), "= ") + "="
	remedy := "add a line for each to " + inside(l.project.Dir, ".env") + ": " + empty
	if l.project.WorkTree == nil && l.hasUserVariables() {
		remedy = "run `gitswarm var set " + l.envTarget() + " " + empty + "`"
	}
	merged.Text = fmt.Sprintf("%d variables are not set and have no default; to leave them empty, as Docker Compose does, %s", len(unset), remedy)
	l.problems = slices.Insert(slices.DeleteFunc(l.problems, isOptional), at, merged)
}
