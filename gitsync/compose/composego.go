package compose

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync/compose/gpus"
	"github.com/gitswarm/gitswarm/gitsync/compose/inplace"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/swarm"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// loaded is what compose-go makes of a project.
type loaded struct {
	model *types.Project
	given map[string]map[string]any // the services as merged, before absent keys became zeros, by name

	containers map[string]string              // container_name, by service
	refused    map[string]map[string]keys.Row // keys of merged services that are refused, by service and key
	steps      map[string]*swarm.PreStart     // the services that are lifted pre_start steps
}

// changeInPlace writes what compose-go would not read as people mean it, once in each file.
func (l *loading) changeInPlace() {
	changed := map[string]bool{}
	for _, doc := range l.docs {
		if !changed[doc.name] {
			changed[doc.name] = true
			l.texts[doc.name] = inplace.Apply(l.texts[doc.name], slices.Concat(gpus.AsLists(doc.top), inplace.Texts(doc.top), doc.edits))
			l.texts[doc.name] = doc.fitted(l.texts[doc.name])
		}
	}
}

// compose merges and interpolates the project's files. Paths stay relative to
// the project's folder; env and label files are not read.
func (l *loading) compose(ctx context.Context, scratch string, env map[string]string) (result loaded, err error) {
	defer mistypes(&err)
	l.changeInPlace()
	if l.nested {
		if err := materialise(l.texts, scratch); err != nil {
			return loaded{}, err
		}
		for _, doc := range l.docs { // compose-go takes a missing project_directory for a file, and uses its parent
			if err := os.MkdirAll(filepath.Join(scratch, filepath.FromSlash(doc.base)), 0o700); err != nil {
				return loaded{}, fmt.Errorf("project_directory %s is not a directory", doc.base)
			}
		}
	}
	details := types.ConfigDetails{WorkingDir: filepath.Join(scratch, filepath.FromSlash(l.project.Dir)), Environment: env}
	for _, name := range l.project.Files {
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{
			Filename: filepath.Join(scratch, filepath.FromSlash(name)), Content: l.texts[name],
		})
	}
	set := []func(*loader.Options){func(o *loader.Options) {
		o.SetProjectName(l.project.Name, true)
		o.Profiles = l.project.Profiles
		o.ResolvePaths = false
		o.SkipResolveEnvironment = true
		o.SkipResolveLabels = true
		o.MaxNodeVisits = maxVisits
		o.Interpolate.Substitute = func(text string, value template.Mapping) (string, error) {
			return expand(text, interpolate.Lookup(value))
		}
	}}

	dict, err := loader.LoadModelWithContext(ctx, details, set...)
	if err != nil {
		return loaded{}, err
	}
	given, refused := map[string]map[string]any{}, map[string]map[string]keys.Row{}
	services, _ := dict["services"].(map[string]any)
	l.selectServices(services)
	steps := l.liftPreStart(services)
	bindPaths(services)
	resolveContainerModes(services)
	containers := map[string]string{}
	for name, service := range services {
		given[name], _ = service.(map[string]any)
		l.needsImage(name, given[name])
		l.warnMismatchedOptions(name, given[name])
		containers[name], _ = given[name]["container_name"].(string)
		delete(given[name], "container_name") // it would refuse replicas
		if l.project.WorkTree == nil {
			delete(given[name], "develop")
		}
		refused[name] = l.classes.refusedIn(given[name])
		l.commandWords(name, given[name])
		l.absentDependencies(name, given[name], services)
	}

	model, err := loader.ModelToProject(dict, loader.ToOptions(&details, set), details)
	if err != nil {
		return loaded{}, l.needsUnselected(services, err)
	}
	l.unselected(model)
	l.adaptToWorkTree(model)
	l.images(model)
	l.machineNetworks(model)
	externalStacks(model)
	l.driverOpts(model)
	l.volumesFrom(model)
	if len(model.Services) == 0 {
		return loaded{}, l.nothingRuns(model)
	}
	return loaded{model: model, given: given, refused: refused, containers: containers, steps: steps}, nil
}
