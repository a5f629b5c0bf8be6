// Package translate converts Docker Swarm services and Compose containers to a repository of
// Compose files. It takes Docker API objects and returns file contents; it does not contact an
// engine or write to disk.
package translate

import (
	"io/fs"
	"net/netip"
	"path"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
)

// Swarm is the state of a Docker Swarm, as returned by its API.
type Swarm struct {
	Services []swarm.Service
	Networks []network.Summary
	Configs  []swarm.Config
	Secrets  []swarm.Secret
	Nodes    []swarm.Node

	AddressPools []netip.Prefix    // pools from which subnets are allocated
	SubnetSize   int               // prefix length of those subnets
	Values       map[string][]byte // encrypted secret contents, by secret ID
}

// ComposeFile is the name of each stack's Compose file.
const ComposeFile = "compose.yaml"

// A File is a file in the generated repository.
type File struct {
	Path      string
	Data      []byte
	Secret    string // host path, if the file is a secret; Data is then empty
	ReadError string // why the file could not be read, if it is not a secret
	Generated bool   // it is a Compose file that was not copied, and refers to no variables

	Executable fs.FileMode // the execute bits of the file's mode
}

// A Note is a warning about a stack that the user should review.
type Note struct {
	Stack string // "" if the note applies to the whole cluster
	Text  string
}

// A Step is a command that the user must run before pushing the repository.
type Step struct {
	Reason  string
	Command string
}

// A Repository is the result of a translation: the generated files, plus manual steps and notes.
type Repository struct {
	Stacks []string // sorted by name
	Files  []File   // sorted by path
	Steps  []Step
	Notes  []Note

	stackByDir map[string]string // stack name by directory
}

// StackOf returns the stack that a file belongs to.
func (r Repository) StackOf(file string) string { return r.stackByDir[path.Dir(file)] }
