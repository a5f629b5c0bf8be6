package runtime

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// secretPath returns the path of the in-memory file that holds a container's command and
// environment. The file is used when they contain secrets and must not be written to disk.
func (r *Runtime) secretPath(cid string) string { return filepath.Join(r.runDir(cid), "process.json") }

// secretFile returns the container's secretPath, or "" if its command and environment contain no
// secrets.
func (r *Runtime) secretFile(b *blueprint) string {
	if !b.Secret {
		return ""
	}
	return r.secretPath(b.id)
}

// redactProcess moves a secret command and environment out of the OCI spec before containerd stores
// the spec in its database. The shim restores them.
func (r *Runtime) redactProcess(b *blueprint, spec *specs.Spec) error {
	if !b.Secret {
		return nil
	}
	data, err := json.Marshal(shim.Process{Args: spec.Process.Args, Env: spec.Process.Env})
	if err == nil {
		err = os.WriteFile(r.secretPath(b.id), data, 0o600)
	}
	if err != nil {
		return environmentError("write process secrets to tmpfs: %w", err)
	}
	spec.Process.Args, spec.Process.Env = []string{"(secret)"}, nil
	return nil
}

// restoreProcess fills p with the arguments and environment that redactProcess removed, if any.
func (r *Runtime) restoreProcess(id swarm.TaskID, p *specs.Process) error {
	process, err := shim.ReadProcess(r.secretPath(containerID(id)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return environmentError(errtext.Exec+"%s: %w", id, err)
	}
	p.Args, p.Env = process.Args, process.Env
	return nil
}
