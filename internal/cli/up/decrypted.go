package up

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// restartUndecrypted restarts the services that see ciphertext in a mounted directory, and reports whether
// there were any. The kernel unmounts the plaintext when the file below it is replaced, as by `git checkout`.
// If its content is the same, no deployment replaces the container.
func (d *deployer) restartUndecrypted(ctx context.Context, s *snapshot) (bool, error) {
	if len(s.encrypted) == 0 {
		return false, nil
	}
	tasks, err := d.replicas(ctx, string(s.Name))
	var services []string
	for _, task := range tasks {
		name := swarm.ServiceID(task.Service).Name()
		isEncrypted := func(file string) bool { return d.isEncryptedIn(ctx, task, file) }
		if !slices.Contains(services, name) && slices.ContainsFunc(s.replacedIn(task), isEncrypted) {
			services = append(services, name)
		}
	}
	if err != nil || len(services) == 0 {
		return false, err
	}
	return true, d.restart(ctx, s.Name, services...)
}

// replacedIn returns the container's paths of the encrypted files that were written since a task was created.
func (s *snapshot) replacedIn(task status.Task) (targets []string) {
	if !isRunning(task) || task.Created.After(s.taken) {
		return nil
	}
	for _, file := range s.encrypted {
		if name, _ := s.relative(file); s.paths[name] == nil || s.paths[name].ModTime().Before(task.Created) {
			continue
		}
		for _, mount := range s.outline.Mounts {
			if below, found := strings.CutPrefix(file, mount.Source+"/"); found && mount.Service == swarm.ServiceID(task.Service).Name() {
				targets = append(targets, path.Join(mount.Target, below))
			}
		}
	}
	return targets
}

func (h *host) isEncryptedIn(ctx context.Context, task status.Task, file string) bool {
	var archive bytes.Buffer
	if h.attach(ctx, "/v1/copy", control.CopyRequest{Target: task.ID, Path: file}, nil, &archive) != nil {
		return false // another mount hides it, or the container has exited
	}
	content := tar.NewReader(&archive)
	if _, err := content.Next(); err != nil {
		return false
	}
	data, err := io.ReadAll(content)
	return err == nil && sops.Recognise(data)
}
