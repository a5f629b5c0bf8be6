package compose

import (
	"bytes"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/swarm"
)

// What a stack may hold. Each is checked before the bytes reach a parser that
// it could hurt.
const (
	maxFileBytes  = 1 << 20    // a compose or env file
	maxTotalBytes = 10 << 20   // all compose and env files of a stack
	maxFiles      = 256        // compose and env files of a stack
	maxDepth      = 16         // includes and extends within one another
	maxNodes      = 100_000    // YAML nodes of a file
	maxVisits     = 400_000    // YAML nodes of a file with its aliases written out
	maxNesting    = 100        // YAML nodes within one another
	maxServices   = 1_000      // of a stack
	maxReplicas   = 10_000     // of a service
	maxPorts      = 1_000      // of a stack, ranges written out
	maxReferences = 16 << 20   // bytes × variables of an env file
	maxConfig     = 1000 << 10 // a config; Docker Swarm has the same limit
	maxSecret     = 500 << 10  // a secret; Docker Swarm has the same limit
	maxRepoBytes  = 64 << 20   // single files of the repository that a stack mounts, or encrypted files in one directory
	maxRepoFiles  = 2_000      // encrypted files in one directory, or placeholders in a data directory
)

// Limits bound the child process that loads stacks. The zero value is ready
// for use.
type Limits struct {
	Wall       time.Duration // optional; for one stack, a minute unless set: the machine may be busy, what the stack costs is limited by CPU time
	Memory     int64         // optional; bytes of the child, 512 MiB unless set, at least 128 MiB
	Executable string        // optional; a program whose main calls ServeChild, this program unless set
	Folder     string        // optional; where each child gets an empty folder, the system's for temporary files unless set

	// inProcess loads without a child, and so without these limits. It is for trusted files only.
	inProcess bool
}

func init() {
	testhook.LoadInProcess = func(l *Limits) { l.inProcess = true }
}

// maxCPU is how much processor time loading a project may take. It is no time by
// the clock: a busy machine is no fault of the files.
const maxCPU = 10 * time.Second

const (
	defaultWall   = time.Minute
	defaultMemory = 512 << 20
	leastMemory   = 128 << 20
)

func (l Limits) withDefaults() Limits {
	if l.Wall <= 0 {
		l.Wall = defaultWall
	}
	if l.Memory <= 0 {
		l.Memory = defaultMemory
	}
	l.Memory = max(l.Memory, leastMemory)
	if l.Executable == "" {
		l.Executable = "/proc/self/exe"
	}
	return l
}

// checkEnv refuses an env file whose interpolation takes time out of all
// proportion: the cost grows with its bytes times its variables.
func checkEnv(name string, data []byte) *located {
	first := bytes.IndexByte(data, '$')
	if first >= 0 && int64(bytes.Count(data, []byte("$")))*int64(len(data)) > maxReferences {
		return &located{place: place{name, line(data, first)}, text: "the file has too many $ characters for its size; move values that contain $ to a separate file and put them in single quotes"}
	}
	return nil
}

// line is the line, from 1, of the byte at offset.
func line(data []byte, offset int) int { return 1 + bytes.Count(data[:offset], []byte("\n")) }

// place is a line of a file of the tree.
type place struct {
	file string
	line int // from 1; 0 if unknown
}

func (p place) String() string {
	if p.line == 0 {
		return p.file
	}
	return fmt.Sprintf("%s:%d", p.file, p.line)
}

// located is an error with its place.
type located struct {
	place
	text string
	code swarm.FindingCode
}

func (l *located) Error() string { return l.place.String() + ": " + l.text }
