package imageedit

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// storedVariables returns what the cluster adds to a stack's files.
func (e *Editor) storedVariables(key stackKey) map[string]compose.StoredVariable {
	stored := map[string]compose.StoredVariable{}
	if e.Stored != nil {
		for name, value := range e.Stored(key.environment, key.name) {
			stored[name] = compose.StoredVariable{Value: value, Public: true} // secret values are stand-ins already
		}
	}
	return stored
}

func hasStandIns(stored map[string]compose.StoredVariable) bool {
	for name, variable := range stored {
		if variable.Value == envfile.StandIn(name) {
			return true
		}
	}
	return false
}

// checkKnown fails if a service's image depends on a variable whose value is not known.
func (s *stack) checkKnown(service string) error {
	names := envfile.StandIns(s.image(service))
	if len(names) == 0 {
		return nil
	}
	if _, stored := s.project.Stored[names[0]]; stored {
		return fmt.Errorf("%w %s, which no deployed image uses yet; check `gitswarm status %s`, and try again once the stack is deployed",
			ErrStored, names[0], s.found.Name)
	}
	if len(s.tree.encrypted) > 0 {
		return s.explainFailure(service)
	}
	return fmt.Errorf("the image uses variable %s, which is not set in git; "+
		"if the cluster stores it, give this command access to the cluster with --context or GITSWARM_HOST", names[0])
}

// explainOverride returns the error for an image that no commit can change because stored variables
// decide it, or nil if they have no part in it.
func (e *Editor) explainOverride(ctx context.Context, s *stack, target Target) error {
	trial := &stack{found: s.found, project: s.project, tree: newOverlay(e.Tree, s.tree.edits)}
	trial.tree.imagesOnly, trial.project.Stored = true, map[string]compose.StoredVariable{}
	for name, variable := range s.project.Stored {
		if variable.Value != "" && strings.Contains(s.image(target.Service), variable.Value) {
			variable.Value = envfile.StandIn(name)
		}
		trial.project.Stored[name] = variable
	}
	e.render(ctx, trial)
	names := envfile.StandIns(trial.image(target.Service))
	if len(names) == 0 {
		return nil
	}
	values := matchStandIns(trial.image(target.Service), names, target.Image)
	maps.DeleteFunc(values, func(name, value string) bool { return s.project.Stored[name].Value == value })
	if len(values) == 0 {
		return fmt.Errorf("%w %s; write the whole image in git, or change it with `gitswarm var set %s %[2]s=VALUE`", ErrStored, names[0], target.Stack)
	}
	names = slices.Sorted(maps.Keys(values))
	var assignments []string
	for _, name := range names {
		assignments = append(assignments, name+"="+values[name])
	}
	return fmt.Errorf("%w %s, so a commit would not change it; run `gitswarm var set %s %s`, or set it in git and remove the stored value",
		ErrStored, strings.Join(names, " and "), target.Stack, strings.Join(assignments, " "))
}

// matchStandIns returns the values that turn a pattern with the named stand-ins into image, or nil.
func matchStandIns(pattern string, names []string, image string) map[string]string {
	expression := regexp.QuoteMeta(pattern)
	for _, name := range names {
		expression = strings.Replace(expression, regexp.QuoteMeta(envfile.StandIn(name)), "(.+)", 1)
	}
	// A digest is tried last as part of the final variable, so that its colon does not split a name from a tag.
	name, tag, digest := swarm.SplitImage(image)
	matcher := regexp.MustCompile("^" + expression + "$")
	match := matcher.FindStringSubmatch(name + tag)
	if match != nil && strings.HasSuffix(pattern, ">") {
		match[len(match)-1] += digest
	} else if match = matcher.FindStringSubmatch(image); match == nil {
		return nil
	}
	values := map[string]string{}
	for i, name := range names {
		values[name] = match[i+1]
	}
	return values
}

// requiredVariable matches $$, and the forms of a variable that fail if it is not set. Of
// ${NAME:?reason}, it matches the part before the reason.
var requiredVariable = regexp.MustCompile(`\$\$|\$([A-Za-z_]\w*)|\$\{([A-Za-z_]\w*)(?:\}|:?\?)`)

// withStandIns gives each variable without a default its stand-in as the default.
func withStandIns(text string) string {
	return requiredVariable.ReplaceAllStringFunc(text, func(found string) string {
		match := requiredVariable.FindStringSubmatch(found)
		name := match[1] + match[2]
		if name == "" {
			return found
		}
		optional := "${" + name + "-" + envfile.StandIn(name) + "}"
		if strings.HasSuffix(found, "?") {
			optional += "${GITSWARM_NEVER_SET+" // discards the reason, wherever it ends
		}
		return optional
	})
}
