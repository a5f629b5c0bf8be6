// Package build reports the version of the running gitswarm binary.
package build

import (
	"cmp"
	"runtime"
	"runtime/debug"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// Release is the release tag that the linker wrote to main.version, such as v1.2.3. It is empty in
// development builds. main sets it before anything else runs.
var Release string

// Version returns the version of this binary, including its release tag and the commit it was built
// from.
func Version() control.Version {
	built := control.Version{Version: cmp.Or(Release, "devel"), Go: runtime.Version(), Level: swarm.Level}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return built
	}
	if v := info.Main.Version; Release == "" && v != "" && v != "(devel)" {
		built.Version = v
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

// Name returns the release tag of this build, or its commit if it is not a release. A binary from
// `go install` has neither, and is named after its module version.
func Name() string {
	v := Version()
	if v.Build == "" && v.Version != "devel" {
		return v.Version
	}
	return cmp.Or(Release, v.Build)
}
