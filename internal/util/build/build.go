// Package build reports the version of the running gitswarm binary. Versions are only displayed:
// compatibility is decided by data levels.
package build

import (
	_ "embed"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// Release is what the linker wrote to main.version, such as v1.2.3. It is empty after a plain
// `go build` or `go install`. main sets it before anything else runs.
var Release string

// releaseTable has a line "VERSION COMMIT" for each release, oldest first, and comments.
//
//go:embed releases
var releaseTable string

// pseudoVersion matches what Go records for a commit without a tag: https://go.dev/ref/mod#pseudo-versions.
var pseudoVersion = lazyregexp.New(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// releases yields the version and the commit of each release, oldest first.
func releases(yield func(version, commit string) bool) {
	for line := range strings.Lines(releaseTable) {
		version, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		if version != "" && version[0] != '#' && !yield("v"+version, commit) {
			return
		}
	}
}

// Version returns the version of this binary, and the commit that it was built from.
func Version() control.Version {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	built := control.Version{Version: Release, Go: runtime.Version(), Level: swarm.Level}
	if Release == "" {
		built.Version = fromModule(info.Main.Version)
	}
	for _, setting := range info.Settings {
		switch {
		case setting.Key == "vcs.revision":
			built.Build = setting.Value[:min(len(setting.Value), 12)]
		case setting.Key == "vcs.modified" && setting.Value == "true":
			built.Build += "+modified"
		}
	}
	return built
}

// fromModule converts the main module's version to the form of `scripts/version --go`. Go knows only
// tags, so its pseudo-versions start with v0.0.0 in a clone that has none.
func fromModule(version string) string {
	var last string
	for release := range releases {
		last = release
	}
	if version == "" || version == "(devel)" {
		return last + "+dev"
	}
	if match := pseudoVersion.FindStringSubmatch(version); match != nil {
		return last + "+g" + match[1] + strings.Replace(match[2], "+dirty", ".changed", 1)
	}
	return strings.Replace(version, "+dirty", "+changed", 1)
}

// Display returns the version number of a release that reports its commit instead, as those up to 0.4.0
// do. It returns every other version unchanged.
func Display(reported string) string {
	const shortestHash = 7
	hash := reported
	if strings.HasPrefix(reported, "v0.0.0") { // v0.0.0+N.gHASH from a package, v0.0.0-TIME-HASH from Go
		hash = reported[strings.LastIndexAny(reported, "g-")+1:]
	}
	for version, commit := range releases {
		if len(hash) >= shortestHash && strings.HasPrefix(commit, hash) {
			return version
		}
	}
	return reported
}

// Describe returns a version for display, and its commit unless the version names that already.
func Describe(v control.Version) (version, commit string) {
	version = Display(v.Version)
	if strings.Contains(version, strings.TrimSuffix(v.Build, "+modified")) {
		return version, ""
	}
	return version, v.Build
}
