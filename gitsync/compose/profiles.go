package compose

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// profiles are those that the project names, else those of COMPOSE_PROFILES,
// as in Compose.
func (l *loading) profiles(env map[string]string) {
	if l.selects = len(l.project.Profiles) > 0; l.selects {
		return
	}
	for name := range strings.SplitSeq(env["COMPOSE_PROFILES"], ",") {
		if name = strings.TrimSpace(name); name != "" {
			l.project.Profiles = append(l.project.Profiles, name)
		}
	}
}

// toRun says how a service with a profile is run.
func (l *loading) toRun(profile string) string {
	if l.project.WorkTree != nil {
		return "pass its name or --profile " + profile + " to `gitswarm up`"
	}
	if l.selects {
		return fmt.Sprintf("add %s to this stack's profiles: in gitswarm.yaml, or to --profile", profile)
	}
	wanted := strings.Join(append(slices.Clone(l.project.Profiles), profile), ",")
	return fmt.Sprintf("set COMPOSE_PROFILES=%s in %s", wanted, inside(l.project.Dir, ".env"))
}

// unselected says of each service that no selected profile runs how to run it.
func (l *loading) unselected(model *types.Project) {
	for _, name := range slices.Sorted(maps.Keys(model.DisabledServices)) {
		rule := "services." + name + ".profiles"
		l.warn(l.classes.at(rule), rule, name, "the service is disabled because none of its profiles is selected; to run it, %s", l.toRun(model.DisabledServices[name].Profiles[0]))
	}
}

// nothingRuns says why a project has no services.
func (l *loading) nothingRuns(model *types.Project) error {
	if len(model.DisabledServices) == 0 {
		return errors.New("the stack has no services; add one, or remove its directory")
	}
	return fmt.Errorf("all services have profiles and none is selected; %s, or remove the stack's directory", l.toRun("NAME"))
}

var undefinedService = lazyregexp.New(`service "([^"]+)" depends on undefined service "([^"]+)"`)

// needsUnselected explains an error about a service that is there, but that no
// selected profile runs.
func (l *loading) needsUnselected(services map[string]any, err error) error {
	match := undefinedService.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	needed, _ := services[match[2]].(map[string]any)
	profiles, _ := needed["profiles"].([]any)
	if len(profiles) == 0 {
		return err
	}
	return fmt.Errorf("service %q depends on %s, which is disabled: none of its profiles is selected; %s", match[1], match[2], l.toRun(fmt.Sprint(profiles[0])))
}

// foreignVariables warns about variables by which Compose would load something
// else than this package does.
func (l *loading) foreignVariables(env map[string]string) {
	if l.project.WorkTree != nil {
		return // `gitswarm up` has applied them
	}
	if list := env["COMPOSE_FILE"]; list != "" && !l.loads(list, env["COMPOSE_PATH_SEPARATOR"]) {
		l.warn(l.setAt("COMPOSE_FILE"), "COMPOSE_FILE", "", "is ignored and %s is loaded instead; list this stack's files in gitswarm.yaml", strings.Join(l.project.Files, ", "))
	}
	if name := loader.NormalizeProjectName(l.called); name != "" && name != l.project.Name {
		l.warn(l.setAt("COMPOSE_PROJECT_NAME"), "COMPOSE_PROJECT_NAME", "", "is ignored, so the stack is named %s; set name: %s in the compose file", l.project.Name, name)
	}
}

// loads reports whether the project's files are those of a COMPOSE_FILE.
func (l *loading) loads(list, separator string) bool {
	if separator == "" {
		separator = ":"
	}
	var files []string
	for name := range strings.SplitSeq(list, separator) {
		files = append(files, path.Clean(inside(l.project.Dir, name)))
	}
	return slices.Equal(files, l.project.Files)
}

// setAt is the line that sets a variable in one of the project's env files.
func (l *loading) setAt(variable string) place {
	for _, name := range append(slices.Clone(l.project.EnvFiles), inside(l.project.Dir, ".env")) {
		number := 0
		for text := range strings.Lines(string(l.texts[name])) {
			number++
			key, _, found := strings.Cut(strings.TrimPrefix(strings.TrimSpace(text), "export "), "=")
			if found && strings.TrimSpace(key) == variable {
				return place{name, number}
			}
		}
	}
	return l.first()
}
