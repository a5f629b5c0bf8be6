package runtime

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
)

// BuilderHost is what an image build shares with the node's containers.
type BuilderHost struct {
	Runner   string // path of the OCI runtime
	AppArmor string // the default profile, loaded; empty without AppArmor
	BlobDir  string // of the content store
}

// BuilderHost prepares the node for an image build.
func (r *Runtime) BuilderHost(ctx context.Context) (BuilderHost, error) {
	profile, err := r.apparmor.ensure(ctx)
	if err != nil {
		return BuilderHost{}, err
	}
	found, err := r.client.IntrospectionService().Plugins(r.namespaced(ctx), "type==io.containerd.content.v1")
	if err != nil {
		return BuilderHost{}, fmt.Errorf("locate containerd's content store: %w", err)
	}
	for _, plugin := range found.Plugins {
		if root := plugin.Exports["root"]; root != "" {
			return BuilderHost{Runner: r.runner, AppArmor: profile, BlobDir: filepath.Join(root, "blobs")}, nil
		}
	}
	return BuilderHost{}, errors.New("containerd has no local content store")
}

// BuilderPaths returns the directory and the cgroup of this daemon's image builds.
func (r *Runtime) BuilderPaths() (dir, cgroup string) {
	dir, _ = filepath.Abs(filepath.Join(r.paths.config.Dir, "build-cache")) // Open has already used the directory
	return dir, "/" + r.paths.config.Namespace + "-build"
}
