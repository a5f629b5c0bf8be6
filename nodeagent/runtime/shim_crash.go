package runtime

import (
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

// collectShimCrashes reports the shims that crashed while no daemon was running.
func (r *Runtime) collectShimCrashes() {
	paths, _ := filepath.Glob(filepath.Join(r.socketDir(), "*"+shim.CrashSuffix)) // the pattern is valid
	for _, path := range paths {
		r.collectShimCrash(path)
	}
}

// collectShimCrash reports a shim's crash output, if there is any. Of concurrent callers, the one that
// removes the file does so.
func (r *Runtime) collectShimCrash(path string) {
	output, _ := os.ReadFile(path) // an older shim has no such file
	if len(output) > 0 && os.Remove(path) == nil && r.config.ShimCrashed != nil {
		r.config.ShimCrashed(output)
	}
}
