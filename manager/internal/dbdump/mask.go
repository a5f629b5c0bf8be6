package dbdump

import (
	_ "embed"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

//go:embed mask.sh
var mask string

// Mask returns a command that waits for the server, and runs the script on its standard input in the
// service's database. It fails unless the script ran to its end without an error and left no transaction
// open. It prints nothing that the script or the server printed. Run it with Env.
func Mask(kind swarm.DatabaseType) []string {
	return []string{"sh", "-c", script(kind) + mask + "mask", string(kind)}
}

// maskError matches what mask.sh reports: a line number and an error code, both optional.
var maskError = lazyregexp.New(`@([0-9]{0,7})#([0-9A-Z]{0,12})#\s*$`)

// errorNames has the codes that masking scripts commonly cause: PostgreSQL's SQLSTATEs, and the error
// numbers of MySQL and MongoDB.
var errorNames = map[string]string{
	"22001": "value too long", "1406": "value too long",
	"22P02": "invalid text representation",
	"23502": "not-null violation", "1048": "not-null violation",
	"23503": "foreign key violation", "1451": "foreign key violation", "1452": "foreign key violation",
	"23505": "unique violation", "1062": "unique violation", "11000": "unique violation",
	"23514": "check violation",
	"42501": "insufficient privilege", "1142": "insufficient privilege",
	"42601": "syntax error", "1064": "syntax error",
	"42703": "undefined column", "1054": "undefined column",
	"42883": "undefined function", "1305": "undefined function",
	"42P01": "undefined table", "1146": "undefined table",
	"53100": "disk full", "1114": "disk full",
}

// MaskFailure describes the error of a masking command, built in or not, without any text that could quote a
// row. An example is "line 3 failed with error 23505 (unique violation)".
func MaskFailure(err error) string {
	exit, exited := errors.AsType[interface {
		error
		ExitCode() int
	}](err)
	if !exited {
		return "the command was interrupted"
	}
	match := maskError.FindStringSubmatch(exit.Error())
	if match == nil {
		return fmt.Sprintf("the command exited with %d", exit.ExitCode())
	}
	line, code := match[1], match[2]
	if code == "END" {
		return "the script did not run to its end, or left a transaction open"
	}
	text := "a statement failed"
	if line != "" {
		text = "line " + line + " failed"
	}
	if code != "" {
		text += " with error " + code
	}
	if name := errorNames[code]; name != "" {
		text += " (" + name + ")"
	}
	return text
}
