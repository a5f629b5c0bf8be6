package compose

import (
	"fmt"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// blameDotEnv records that a .env file would solve the problem that was added last. The variable is empty
// if the file itself is required.
func (l *loading) blameDotEnv(variable string) {
	if l.needDotEnv == nil {
		l.needDotEnv = map[swarm.Finding]string{}
	}
	l.needDotEnv[l.problems[len(l.problems)-1]] = variable
}

// mergeDotEnvProblems reports a missing .env file once, at the first place that needs it. It returns
// false if no such file is missing.
func (l *loading) mergeDotEnvProblems() bool {
	file, tree := inside(l.project.Dir, ".env"), l.project.WorkTree
	if _, found := l.texts[file]; found || l.hasUserVariables() || len(l.project.EnvFiles) > 0 || tree != nil && tree.SkipDotEnv {
		return false
	}
	var kept []swarm.Finding
	var names []string
	first, named := -1, map[string]bool{"": true}
	for _, f := range l.problems {
		name, blamed := l.needDotEnv[f]
		if !named[name] {
			names, named[name] = append(names, name), true
		}
		if blamed && first >= 0 {
			continue
		}
		if blamed {
			first = len(kept)
		}
		kept = append(kept, f)
	}
	if l.problems = kept; len(names) < 2 {
		return first >= 0
	}
	list := prose.List(names, maxNamedVariables)
	kept[first].Text = fmt.Sprintf("%s is not in git, so %s are not set; store them with %s", file, list, l.importCommand(file))
	if tree != nil {
		kept[first].Text = fmt.Sprintf("%s are not set; set them in %s, or export them and run %s", list, file, upWithVariables(names...))
	}
	return true
}
