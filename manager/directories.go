package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

const parallelPuts = 4

// A storedDirectory is a mounted directory of a commit, as a tree of blobs.
type storedDirectory struct {
	root swarm.Digest
	scan *compose.DirectoryScan
}

// A mountedDirectory is a directory of a commit, with the first service that mounts it.
type mountedDirectory struct {
	swarm.File
	service string
}

// A directoryResult has the stored directories by File.Content, or says which one has failed.
type directoryResult struct {
	stored map[swarm.Digest]storedDirectory
	failed mountedDirectory
	err    error
}

// storeDirectories stores the directories that a candidate mounts, and adds their encrypted files to the
// task specs. It records a failure as the candidate's problem.
func (r *renderer) storeDirectories(ctx context.Context, p *proposal, c *candidate) {
	mounts, read, done := mountedDirectories(c.stack), directoryResult{}, true
	if p.directories != nil {
		read, done = p.directories.read(ctx, r, p, c, mounts)
	} else {
		read = r.readDirectories(ctx, c, mounts)
	}
	if !done {
		var names []string
		for _, mount := range mounts {
			names = append(names, mount.Name)
		}
		c.refuse(swarm.ProblemWaiting, "still reading the files that it mounts from "+prose.List(names, 3))
		return
	}
	if read.err != nil {
		c.refuseDirectory(read.failed.service, read.failed.File, read.err)
		return
	}
	for i := range c.stack.Services {
		service := &c.stack.Services[i]
		all := slices.Clone(service.Task.Files)
		for j, file := range service.Task.Files {
			if file.Kind != swarm.FileDirectory {
				continue
			}
			dir := read.stored[file.Content]
			decrypted, err := c.loaded.ApplyScan(*service, file, dir.scan)
			if err != nil {
				c.refuseDirectory(service.Name, file, err)
				return
			}
			all[j].Content = dir.root
			all = append(all, decrypted...)
		}
		slices.SortStableFunc(all, func(a, b swarm.File) int { return cmp.Compare(a.Target, b.Target) })
		service.Task.Files = all
	}
}

// mountedDirectories returns each directory of a loaded stack once.
func mountedDirectories(stack *swarm.Stack) (mounts []mountedDirectory) {
	seen := map[swarm.Digest]bool{}
	for _, service := range stack.Services {
		for _, file := range service.Task.Files {
			if file.Kind == swarm.FileDirectory && !seen[file.Content] {
				mounts, seen[file.Content] = append(mounts, mountedDirectory{file, service.Name}), true
			}
		}
	}
	return mounts
}

// readDirectories checks the limits before it reads any file. It does not change the candidate.
func (r *renderer) readDirectories(ctx context.Context, c *candidate, mounts []mountedDirectory) directoryResult {
	budget := int64(maxMountedBytes)
	for _, mount := range mounts {
		size, err := r.measureDirectory(ctx, c, mount.File, budget)
		if err != nil {
			return directoryResult{failed: mount, err: err}
		}
		budget -= size
	}
	stored := map[swarm.Digest]storedDirectory{}
	for _, mount := range mounts {
		var err error
		if stored[mount.Content], err = r.storeDirectory(ctx, c, mount.File); err != nil {
			return directoryResult{failed: mount, err: err}
		}
	}
	return directoryResult{stored: stored}
}

// storeDirectory reads only the files that are near a change since the stack's earlier revisions. For a
// plan it computes the digest and stores nothing.
func (r *renderer) storeDirectory(ctx context.Context, c *candidate, dir swarm.File) (storedDirectory, error) {
	if !c.planned && !r.store.Speaks(swarm.ComposeLevel) {
		return storedDirectory{}, errors.New("a manager runs an older version that cannot mount directories whole; run `gitswarm cluster upgrade`")
	}
	tree, scan := c.origin.Commit.Tree, compose.NewDirectoryScan(dir)
	if root := path.Clean(scan.Path); root == "." || strings.HasPrefix(c.found.Dir+"/", root+"/") {
		// The stack's own directory also holds the files of other environments, and of previews.
		scan.Optional = func(name string) bool { return !mountsFile(c.before, name) }
	}
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(parallelPuts)
	builder := filetree.Builder{
		Limit: maxMountedBytes,
		Read: func(name string) ([]byte, bool, error) {
			data, err := tree.ReadFile(path.Join(scan.Path, name), maxMountedFile)
			if err != nil {
				return nil, false, &mountedFileError{path.Join(scan.Path, name), err}
			}
			return data, scan.File(name, data), nil
		},
		Put: func(blob []byte) error {
			if !c.planned {
				puts.Go(func() error { _, err := r.blobs.Put(ctx, blob); return err })
			}
			return context.Cause(ctx)
		},
	}
	root, err := r.buildDirectory(ctx, c, dir, &builder, scan.Link)
	return storedDirectory{root, scan}, cmp.Or(puts.Wait(), err)
}

// buildDirectory passes the entries of a mounted directory to a builder, and its symbolic links also to link.
func (r *renderer) buildDirectory(ctx context.Context, c *candidate, dir swarm.File, builder *filetree.Builder, link func(name, target string)) (swarm.Digest, error) {
	for _, root := range earlierTrees(c.pins, dir.Name) {
		_ = builder.Reuse(ctx, r.blobs.Get, root) // what cannot be reused is stored again
	}
	err := c.origin.Commit.Tree.Walk(ctx, compose.NewDirectoryScan(dir).Path, func(name string, entry gitsync.Entry) error {
		source := filetree.Source{Path: name, Mode: entry.Mode, Target: entry.Target}
		switch entry.Mode.Type() {
		case 0:
			source.ID = entry.ID()
		case fs.ModeSymlink:
			link(name, entry.Target)
		}
		return builder.Add(source)
	})
	if err != nil {
		return "", err
	}
	return builder.Finish()
}

// mountsFile reports whether a stack mounts a file of the repository by itself, as it does a decrypted
// one. The stack may be nil.
func mountsFile(stack *swarm.Stack, name string) bool {
	return stack != nil && slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Files, func(f swarm.File) bool { return f.Kind == swarm.FileRepo && f.Name == name })
	})
}

// earlierTrees returns the stored versions of a directory.
func earlierTrees(stacks []*swarm.Stack, name string) (roots []swarm.Digest) {
	for _, stack := range stacks {
		for _, dir := range directoriesOf(stack) {
			if dir.Name == name && !slices.Contains(roots, dir.Content) {
				roots = append(roots, dir.Content)
			}
		}
	}
	return roots
}

// directoriesOf returns the directories that a stack mounts. The stack may be nil.
func directoriesOf(stack *swarm.Stack) (dirs []swarm.File) {
	for _, service := range cmp.Or(stack, &swarm.Stack{}).Services {
		for _, file := range service.Task.Files {
			if file.Kind == swarm.FileDirectory {
				dirs = append(dirs, file)
			}
		}
	}
	return dirs
}

// A mountedFileError says which file of a mounted directory could not be read.
type mountedFileError struct {
	name string
	err  error
}

func (e *mountedFileError) Error() string { return e.err.Error() }
func (e *mountedFileError) Unwrap() error { return e.err }

// refuseDirectory tells the failures that need a commit from those that are retried.
func (c *candidate) refuseDirectory(service string, dir swarm.File, err error) {
	name, text := dir.Name, ""
	if failed, ok := errors.AsType[*mountedFileError](err); ok {
		name = fmt.Sprintf("%.200q", failed.name)
	}
	unusable, isUnusable := errors.AsType[*gitsync.Unusable](err)
	switch refused, isRefused := errors.AsType[*compose.Error](err); {
	case isRefused:
		c.refuse(swarm.ProblemLoad, refused.Error(), refused.Findings...)
		return
	case isUnusable:
		text = name + " " + unusable.Text
	case errors.Is(err, gitsync.ErrTooLarge):
		text = fmt.Sprintf("%s is larger than %s; put it in an image or a volume", name, bytesize.Exact(maxMountedFile))
	case errors.Is(err, gitsync.ErrTooManyFiles):
		text = fmt.Sprintf("%s has %v; put large content in an image or a volume", name, gitsync.ErrTooManyFiles)
	case errors.Is(err, filetree.ErrTooLarge):
		text = fmt.Sprintf("the stack mounts more than %s from the repository; put large content in an image or a volume", bytesize.Exact(maxMountedBytes))
	default:
		c.refuse(swarm.ProblemWaiting, fmt.Sprintf("provide directory %s to service %s: %v", dir.Name, service, err))
		return
	}
	file, line := c.place(service, "volumes")
	finding := swarm.Finding{Rule: "services." + service + ".volumes", Class: swarm.Refused, Service: service, File: file, Line: line, Text: text}
	c.refuse(swarm.ProblemLoad, compose.FindingText(finding), finding)
}

// markDirectories adds the blobs of the directories that a stack mounts. Trees in seen are skipped.
func (s *clusterState) markDirectories(ctx context.Context, live, seen map[swarm.Digest]bool, stack *swarm.Stack) (err error) {
	for _, dir := range directoriesOf(stack) {
		if !seen[dir.Content] {
			seen[dir.Content] = true
			err = errors.Join(err, filetree.Mark(ctx, s.blobs.Get, dir.Content, live))
		}
	}
	return err
}
