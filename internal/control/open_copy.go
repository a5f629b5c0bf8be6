package control

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

// OpenCopyRequest is a request to run a process on a scratch copy of a volume's data.
type OpenCopyRequest struct {
	Volume     string   `json:"volume" minLength:"1" maxLength:"512" doc:"STACK/VOLUME"`
	Copy       string   `json:"copy,omitempty" maxLength:"255" doc:"ID of a backup or of data that was set aside; defaults to the newest backup"`
	Args       []string `json:"args,omitempty" maxItems:"1024" doc:"defaults to the database's client, or else a shell"`
	Env        []string `json:"env,omitempty" maxItems:"1024" doc:"K=V"`
	User       string   `json:"user,omitempty" maxLength:"255"`
	WorkingDir string   `json:"workingDir,omitempty" maxLength:"4096"`
	TTY        bool     `json:"tty,omitempty"`
	Stdin      bool     `json:"stdin,omitempty"`
	Rows       uint16   `json:"rows,omitempty"`
	Cols       uint16   `json:"cols,omitempty"`

	PointSelector
}

// ScratchCopy is a copy of a volume's data that runs next to the real service.
type ScratchCopy interface {
	// Await reports progress until the copy runs, and returns the request that runs a command in it.
	// Without args, that is the database's client or a shell.
	Await(ctx context.Context, args []string, progress func(line string)) (swarm.ExecRequest, error)
	// Remove stops and deletes the copy. If ctx ends first, that continues in the background. It returns
	// an error if the copy had already been ended by something else, such as the loss of its node.
	Remove(ctx context.Context) error
}
