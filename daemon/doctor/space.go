package doctor

import "github.com/gitswarm/gitswarm/daemon/internal/pressure"

// LowSpace returns a warning if the file system that holds dir is low on space or inodes. Otherwise
// it returns "". The amount in the warning changes only when the free space halves.
func LowSpace(dir string) string { return pressure.LowSpace(dir) }
