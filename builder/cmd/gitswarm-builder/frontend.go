package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/buildkit/client/llb/sourceresolver"
	"github.com/moby/buildkit/frontend/dockerfile/builder"
	"github.com/moby/buildkit/frontend/dockerui"
	gateway "github.com/moby/buildkit/frontend/gateway/client"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/buildkit/solver/pb"
	"github.com/opencontainers/go-digest"
	"github.com/tonistiigi/fsutil"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

const mainContext = dockerui.DefaultLocalNameContext

// frontendOptions translates the request for the Dockerfile frontend, and fills b.dirs.
func (b *build) frontendOptions() (map[string]string, error) {
	options := map[string]string{
		"cmdline":   "", // its presence stops the frontend from following "# syntax="
		"target":    b.Target,
		"platform":  b.Platform,
		"add-hosts": strings.Join(b.ExtraHosts, ","),
		"shm-size":  strconv.FormatInt(b.ShmSize, 10),
	}
	for name, value := range b.Args {
		options["build-arg:"+name] = value
	}
	delete(options, "build-arg:BUILDKIT_MULTI_PLATFORM") // the result is always one manifest
	for name, value := range b.Labels {
		options["label:"+name] = value
	}
	if b.NoCache {
		options["no-cache"] = ""
	}
	if b.NoNetwork {
		options["force-network-mode"] = "none"
	}

	dir := filepath.Join(b.state.runDir, "dockerfile")
	if err := b.dockerfile.write(dir); err != nil {
		return nil, err
	}
	files, err := fsutil.NewFS(dir)
	if err != nil {
		return nil, err
	}
	b.dirs = filesync.StaticDirSource{dockerui.DefaultLocalNameDockerfile: files}
	if err := b.addDir(mainContext, b.Context); err != nil {
		return nil, err
	}
	return options, b.addContexts(options)
}

func (b *build) addContexts(options map[string]string) error {
	for i, name := range slices.Sorted(maps.Keys(b.Contexts)) {
		named, err := reference.ParseNormalizedNamed(name)
		if err != nil {
			return fail(buildproto.BadInput, "additional context %q: use a lowercase name, as for an image", name)
		}
		key := "context:" + strings.TrimSuffix(reference.FamiliarString(named), ":latest")
		id := fmt.Sprint("context-", i)
		if c := b.Contexts[name]; c.Image != "" {
			alias := "gitswarm.invalid/" + id + ":latest"
			b.images.aliases[alias] = c.Image
			options[key] = "docker-image://" + alias
		} else if err := b.addDir(id, c.Dir); err != nil {
			return err
		} else {
			options[key] = "local:" + id
		}
	}
	b.progress.aliases = b.images.aliases
	return nil
}

func (b *build) addDir(name, dir string) error {
	files, err := fsutil.NewFS(dir)
	if err != nil {
		return fail(buildproto.BadInput, "read the build context: %v", err)
	}
	b.dirs[name] = &contextFS{FS: files, name: name, dir: dir, times: b.times}
	return nil
}

func (b *build) runFrontend(ctx context.Context, c gateway.Client) (*gateway.Result, error) {
	return builder.Build(ctx, frontendClient{c, b})
}

// frontendClient sits between the frontend and the solver, to supply base images and to see which
// paths the build reads.
type frontendClient struct {
	gateway.Client
	build *build
}

func (c frontendClient) ResolveImageConfig(
	ctx context.Context, ref string, opt sourceresolver.Opt,
) (string, digest.Digest, []byte, error) {
	platform := nativePlatform()
	if opt.ImageOpt != nil && opt.ImageOpt.Platform != nil {
		platform = *opt.ImageOpt.Platform
	}
	image, err := c.build.images.resolve(ctx, ref, platform)
	if err != nil {
		return "", "", nil, err
	}
	name, _, _ := strings.Cut(ref, "@")
	return name + "@" + image.digest.String(), image.digest, image.config, nil
}

func (c frontendClient) Solve(ctx context.Context, req gateway.SolveRequest) (*gateway.Result, error) {
	for _, data := range req.Definition.GetDef() {
		var op pb.Op
		if err := op.UnmarshalVT(data); err != nil {
			return nil, err
		}
		if err := checkPrivileges(&op); err != nil {
			return nil, c.build.locate(err, req.Definition, digest.FromBytes(data))
		}
		if source := op.GetSource(); source.GetIdentifier() == "local://"+mainContext {
			if err := c.build.recordPaths(source.Attrs[pb.AttrFollowPaths]); err != nil {
				return nil, err
			}
		}
	}
	return c.Client.Solve(ctx, req)
}

// checkPrivileges explains what the solver would refuse for lack of an entitlement or an SSH agent.
func checkPrivileges(op *pb.Op) *buildproto.Failure {
	var flag string
	switch step, source := op.GetExec(), op.GetSource().GetAttrs(); {
	case source[pb.AttrMountSSHSock] != "":
		return fail(buildproto.BadInput, "ADD %s: %s", source[pb.AttrFullRemoteURL], noSSH)
	case step.GetNetwork() == pb.NetMode_HOST:
		flag = "--network=host"
	case step.GetSecurity() != pb.SecurityMode_SANDBOX:
		flag = "--security=insecure"
	case len(step.GetCdiDevices()) > 0:
		flag = "--device"
	default:
		return nil
	}
	return fail(buildproto.BadInput, "RUN %s is not allowed, because builds have no access to the node: remove it", flag)
}

// recordPaths adds a JSON list of context paths, and the targets of the symbolic links among them.
func (b *build) recordPaths(list string) error {
	paths := []string{"."}
	if list != "" {
		if err := json.Unmarshal([]byte(list), &paths); err != nil {
			return err
		}
		targets, err := fsutil.FollowLinks(b.dirs[mainContext].(*contextFS).FS, paths)
		if paths = append(paths, targets...); err != nil || targets == nil { // nil for a link to the context itself
			paths = []string{"."}
		}
	}
	b.paths = slices.Compact(slices.Sorted(slices.Values(append(b.paths, paths...))))
	return nil
}
