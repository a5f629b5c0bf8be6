package contexts

import "os"

// lock does nothing: Windows cannot lock a directory, so the last writer wins.
func lock(*os.File) {}
