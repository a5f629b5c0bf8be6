package feedback

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxSuffix keeps a status name well below the 255 characters that forges allow.
const maxSuffix = 100

// statusName returns the name ("context") of a source's commit statuses.
func statusName(source swarm.Source, suffix string) string {
	return path.Join("gitswarm", source.Environment, suffix)
}

// siblings returns the other sources of the same repository.
func siblings(view *store.View, source swarm.Source) []swarm.Source {
	repository := func(s swarm.Source) string {
		web, err := gitsync.WebAddress(s.URL)
		if err != nil {
			return s.URL
		}
		return strings.ToLower(web.Hostname() + web.Path) // SSH and HTTPS differ in their ports
	}
	return slices.DeleteFunc(view.Sources(), func(other swarm.Source) bool {
		return other.ID == source.ID || repository(other) != repository(source)
	})
}

// freeSuffix returns a suffix that gives a source a status name of its own. It prefers the present one,
// because branch protection rules refer to the name.
func freeSuffix(view *store.View, source swarm.Source, reports map[swarm.SourceID]*report) string {
	taken := make(map[string]bool) // forges ignore case
	for _, other := range siblings(view, source) {
		if progress := reports[other.ID].progress; progress.Enabled {
			taken[strings.ToLower(statusName(other, progress.Suffix))] = true
		}
	}
	for _, suffix := range []string{reports[source.ID].progress.Suffix, source.Path, source.Status.Head.Branch()} {
		if isValidSuffix(suffix) && !taken[strings.ToLower(statusName(source, suffix))] {
			return suffix
		}
	}
	return string(source.ID)
}

func isValidSuffix(suffix string) bool {
	return len(suffix) <= maxSuffix && !strings.ContainsFunc(suffix, func(r rune) bool { return r < ' ' || r > '~' })
}

// previewContext returns the name of the statuses of a source's previews. No environment or path can give a
// deployment's status the same name. A source keeps its name until its environment changes.
func previewContext(view *store.View, source swarm.Source) string {
	plain := path.Join("gitswarm-preview", source.Environment)
	if name := source.PreviewContext; name == plain || strings.HasPrefix(name, plain+"/") {
		return name
	}
	others := siblings(view, source)
	for _, suffix := range []string{"", source.Path, source.Status.Head.Branch()} {
		name := path.Join(plain, suffix)
		taken := slices.ContainsFunc(others, func(other swarm.Source) bool { return strings.EqualFold(other.PreviewContext, name) })
		if isValidSuffix(suffix) && !taken {
			return name
		}
	}
	return path.Join(plain, string(source.ID))
}

// commentLabel distinguishes a source's comment from those of other sources on the same pull request.
func commentLabel(view *store.View, source swarm.Source) string {
	for _, other := range siblings(view, source) {
		if other.EnvironmentName() == source.EnvironmentName() && other.Status.Head.Branch() == source.Status.Head.Branch() {
			return path.Join(source.EnvironmentName(), cmp.Or(source.Path, string(source.ID)))
		}
	}
	return source.EnvironmentName()
}
