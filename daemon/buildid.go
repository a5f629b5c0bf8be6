package daemon

import (
	"cmp"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/internal/util/buildid"
)

// buildID returns a unique identifier for this binary: the content hash at the end of the Go build
// ID or, failing that, the build's version.
func buildID() string {
	id, _ := buildid.Read(runningBuild) // a binary without a build ID is identified by its version
	return cmp.Or(id[strings.LastIndexByte(id, '/')+1:], build.Version().Version)
}
