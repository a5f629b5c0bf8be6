// Package upload copies a PostgreSQL server's write-ahead log and base backups to a backup target. It runs on
// the server's node, and uses only the programs of the server's image. It does not decide when a window begins
// or ends, or when a base backup is due.
//
// See DESIGN.md for the design rationale.
package upload

import (
	"context"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/offsite"
)

// A Runner runs a shell script in the server's container, logged in as by dbdump.Continuous, until it exits or
// the context ends. The input may be nil. It does not wait for the end of the input, and does not write to the
// output after it has returned. Its error has the script's error output, without secrets.
type Runner func(ctx context.Context, script string, input io.Reader, output io.Writer) error

// Uploader adds to one recovery window.
type Uploader struct {
	Run    Runner
	Target *offsite.Target
	Window continuous.Window
	Tick   time.Duration // the time between two samples, of which the other intervals are multiples; 0 means a second
}
