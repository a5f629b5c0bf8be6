package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// StandIn describes a fake image that replaces a third-party one. See test/standin.
type StandIn struct {
	Ports    []string   // ports to listen on, such as "80/tcp"
	Once     [][]string // commands that exit immediately
	Programs []string   // additional names and paths of the binary
	Users    []string   // users other than root
}

const standInPath = "/usr/local/bin/standin"

// PushStandIn builds a stand-in image and pushes it to the cluster's registry.
func (c *Cluster) PushStandIn(ctx context.Context, reference string, s StandIn) error {
	if c.standIn == nil {
		layer, err := c.lab.standInLayer(ctx)
		if err != nil {
			return fmt.Errorf("build the stand-in: %w", err)
		}
		c.standIn = layer
	}
	once, err := json.Marshal(s.Once)
	if err != nil {
		return err
	}
	files, links := map[string]string{"etc/passwd": "root:x:0:0::/root:/bin/sh\n", "etc/group": "root:x:0:\n"}, map[string]string{}
	for i, user := range s.Users {
		files["etc/passwd"] += fmt.Sprintf("%s:x:%d:%d::/tmp:/bin/sh\n", user, 1000+i, 1000+i)
		files["etc/group"] += fmt.Sprintf("%s:x:%d:\n", user, 1000+i)
	}
	for _, program := range s.Programs {
		if !path.IsAbs(program) {
			program = "/usr/local/bin/" + program
		}
		links[strings.TrimPrefix(path.Clean(program), "/")] = standInPath
	}
	own, err := layerOf(files, links)
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	return send(c.Registry, c.pusher, reference, v1.Config{
		Entrypoint: []string{standInPath},
		Env:        []string{"PATH=/usr/local/bin:/usr/bin:/bin", "STANDIN_PORTS=" + strings.Join(s.Ports, " "), "STANDIN_ONCE=" + string(once)},
	}, c.standIn, own)
}

// standInLayer builds a layer with the standin binary, links for the client programs it emulates,
// and busybox.
func (l *Lab) standInLayer(ctx context.Context) (v1.Layer, error) {
	root, err := ModuleRoot(ctx)
	if err != nil {
		return nil, err
	}
	program := filepath.Join(l.Dir, "bin", "standin")
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", program, "./test/standin")
	build.Dir, build.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, text)
	}
	files, links := map[string]string{"bin/bash": "#!/bin/sh\nexec /bin/sh \"$@\"\n"}, map[string]string{}
	for in, from := range map[string]string{"usr/local/bin/": program, "bin/": busybox} {
		if err := addMultiCall(ctx, files, links, in, from); err != nil {
			return nil, err
		}
	}
	return layerOf(files, links)
}

const busybox = "/bin/busybox"

// addMultiCall adds a multi-call binary to dir in an image, with a symlink for each name that its
// --list flag prints.
func addMultiCall(ctx context.Context, files, links map[string]string, dir, program string) error {
	data, err := os.ReadFile(program)
	if err != nil {
		return err
	}
	own := filepath.Base(program)
	files[dir+own] = string(data)
	names, err := exec.CommandContext(ctx, program, "--list").Output()
	if err != nil {
		return fmt.Errorf("list the names of %s: %w", program, err)
	}
	for _, name := range strings.Fields(string(names)) {
		if name != own {
			links[dir+name] = own
		}
	}
	return nil
}

// PushCLIImage pushes an image for CI jobs that contains a shell and the gitswarm CLI.
func (l *Lab) PushCLIImage(ctx context.Context, reference string) error {
	gitswarm, err := os.ReadFile(l.Bin)
	if err != nil {
		return err
	}
	files, links := map[string]string{
		"usr/local/bin/gitswarm": string(gitswarm),
		"etc/passwd":             "root:x:0:0::/root:/bin/sh\n",
		"etc/group":              "root:x:0:\n",
	}, map[string]string{}
	if err := addMultiCall(ctx, files, links, "bin/", busybox); err != nil {
		return err
	}
	layer, err := layerOf(files, links)
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	return send(l.Registry, remote.DefaultTransport, reference, v1.Config{Env: []string{"PATH=/usr/local/bin:/bin"}}, layer)
}
