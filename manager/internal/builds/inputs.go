package builds

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// loadInputs reads the build's definition and secrets into a request, and finds its files.
func (a *attempt) loadInputs(ctx context.Context, request *wire.BuildRequest) error {
	var d definition
	data, err := a.Blobs.Get(ctx, a.build.Definition)
	if err == nil {
		err = codec.Decode(data, &d)
	}
	if err != nil {
		return fmt.Errorf("read the build's definition: %w", err)
	}
	d.Spec.NoCache = d.Spec.NoCache || a.build.NoCache
	a.spec, request.Spec, request.Secrets = d.Spec, d.Spec, map[string][]byte{}
	for _, secret := range d.Spec.Secrets {
		if secret.Content == "" {
			secret.Content, err = a.External(ctx, swarm.FileSecret, strings.TrimPrefix(secret.Name, swarm.ExternalContent))
		}
		if err == nil {
			request.Secrets[secret.Target], err = a.Blobs.Get(ctx, secret.Content)
		}
		if err != nil {
			return fmt.Errorf("read build secret %s: %w", secret.Target, err)
		}
	}
	if a.build.Upload == "" {
		a.files, err = a.findFiles(ctx, d)
	}
	return err
}

// findFiles opens the build's commit. A manager keeps only recent commits, so it falls back to the
// source's head if that has the same files, and then to the git server.
func (a *attempt) findFiles(ctx context.Context, d definition) (*fileSet, error) {
	source, found := a.Store.View().Source(a.build.Source)
	if !found {
		return nil, badInput("source %s has been removed", a.build.Source)
	}
	own := source
	own.ID = source.ID + "-build"
	if a.build.Preview != "" {
		own.ID = source.ID + swarm.SourceID("-preview-"+a.build.Preview) // where the preview's commit was fetched to
	} else if commit, err := a.Git.Commit(source, a.build.Revision); err == nil {
		return listFiles(ctx, commit.Tree, d.Spec)
	} else if head, err := a.Git.Commit(source, source.Status.Head); err == nil {
		if files := a.sameFiles(ctx, head.Tree, d); files != nil {
			return files, nil
		}
	}
	credential, err := a.Credential(ctx, source)
	if err != nil {
		return nil, err
	}
	commit, err := a.Git.FetchRevision(ctx, own, credential, a.build.Revision)
	if err != nil {
		return nil, fmt.Errorf("fetch %s: %w", a.build.Revision.Short(), err)
	}
	return listFiles(ctx, commit.Tree, d.Spec)
}

// sameFiles returns the files of another commit, or nil unless they equal those of the build.
func (a *attempt) sameFiles(ctx context.Context, tree *gitsync.Tree, d definition) *fileSet {
	if hash, _ := tree.Hash(d.Spec.Dockerfile); d.Dockerfile != "" && hash != d.Dockerfile {
		return nil
	}
	files, err := listFiles(ctx, tree, d.Spec)
	if err != nil || files.digest(a.build.Reads) != a.build.Files {
		return nil
	}
	return files
}

func (a *attempt) archiver(ctx context.Context) func(io.Writer) error {
	return func(w io.Writer) error {
		if a.files != nil {
			return a.files.writeArchive(w, a.spec)
		}
		data, err := a.Blobs.Get(ctx, a.build.Upload)
		if err == nil {
			_, err = w.Write(data)
		}
		return err
	}
}

// baseImage answers the builder's request for an image, and records its digest.
func (a *attempt) baseImage(ctx context.Context, image string) (swarm.PullRequest, error) {
	for _, named := range a.spec.Contexts {
		if need, found := a.Store.View().Build(a.build.Needs[named.Name]); found && named.Image == image {
			service := need.Services[0]
			return swarm.PullRequest{Image: swarm.BuiltImageName(service.Stack(), service.Name()), Manifest: need.Image.Manifest}, nil
		}
	}
	pull, err := a.Base(ctx, a.build, image)
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.bases) >= maxBases {
		err = badInput("the Dockerfile uses more than %d images", maxBases)
	}
	if err != nil {
		if ctx.Err() == nil {
			a.baseErr = cmp.Or(a.baseErr, err)
		}
		return pull, err
	}
	pull.Manifest = cmp.Or(a.bases[image], pull.Manifest) // the tag may move between two platforms
	a.bases[image] = pull.Manifest
	return pull, nil
}
