package compose

import (
	"path"
	"slices"
)

// warnOfOverride warns of a file that is merged only because of its name. Such a file is usually
// meant for development, and publishes ports or replaces passwords.
func (l *loading) warnOfOverride() {
	if name := l.project.Override; name != "" {
		l.warn(place{name, 1}, "override", "", "is merged into %s because of its name; if it is for development, remove it from git "+
			"or rename it to compose.dev.yaml; otherwise list both under files: in gitswarm.yaml", path.Base(l.project.Files[0]))
	}
}

// mergedFiles returns the Compose files that were read, including those of include and extends.
func (l *loading) mergedFiles() (names []string) {
	for _, doc := range l.docs {
		if !slices.Contains(names, doc.name) {
			names = append(names, doc.name)
		}
	}
	return names
}
