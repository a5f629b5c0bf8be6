package packaging

import _ "embed"

// Releases has a line "VERSION COMMIT" for each release, oldest first. Lines that start with # are
// comments.
//
//go:embed releases
var Releases string
