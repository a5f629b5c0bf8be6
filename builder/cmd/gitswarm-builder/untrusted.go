package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/solver/pb"
	"github.com/opencontainers/go-digest"
)

// An untrusted build may start from a copy of a trusted cache. It finds a layer only by repeating the
// inputs in its cache key, so it learns nothing new that way. That does not hold for what keys leave out:
// secrets, and the content of cache mounts. Trusted builds therefore list their inputs that may not be in
// git. Unless the untrusted build has all of them itself, it is restricted: it loses the cache mounts and
// downloads, and uses other keys for the steps that could have read any of those.

// Files in the cache directory.
const (
	inputsFile    = "inputs"    // of all trusted builds, one per line
	untrustedFile = "untrusted" // exists once the cache is safe for untrusted builds
)

const (
	privateInput = "private"    // stands for an input that no untrusted build has
	restricted   = "restricted" // content of untrustedFile
	maxInputs    = 1000
)

// inputs returns hashes of the request's values that may come from variables.
func (b *build) inputs() (all []string) {
	add := func(name, value string) { all = append(all, fmt.Sprintf("%x", sha256.Sum256([]byte(name+"="+value)))) }
	for name, value := range b.Args {
		add(name, value)
	}
	if b.Inline != "" {
		add("", b.Inline)
	}
	return all
}

// earlierInputs returns the inputs of the trusted builds that have used the cache.
func (s *state) earlierInputs() []string {
	data, err := os.ReadFile(filepath.Join(s.cacheDir, inputsFile))
	if err != nil && !s.fresh { // an earlier release has filled it
		return []string{privateInput}
	}
	return strings.Fields(string(data))
}

// recordInputs adds the inputs of a trusted build to the cache, before any step can store them.
func (b *build) recordInputs() error {
	if _, err := os.Stat(filepath.Join(b.state.cacheDir, untrustedFile)); !errors.Is(err, fs.ErrNotExist) {
		return errors.New("an untrusted build has used it")
	}
	all := slices.Compact(slices.Sorted(slices.Values(append(b.state.earlierInputs(), b.inputs()...))))
	if b.Private || len(b.Secrets) > 0 || len(all) > maxInputs || slices.Contains(all, privateInput) {
		all = []string{privateInput}
	}
	return b.state.writeFile(inputsFile, strings.Join(all, "\n"))
}

// adoptCache makes a cache safe for untrusted builds, unless an earlier one has done so.
func (b *build) adoptCache(ctx context.Context, c *buildCache) error {
	if mark, err := os.ReadFile(filepath.Join(b.state.cacheDir, untrustedFile)); err == nil {
		c.restricted = string(mark) == restricted
		return nil
	}
	own := b.inputs()
	c.restricted = slices.ContainsFunc(b.state.earlierInputs(), func(input string) bool { return !slices.Contains(own, input) })
	mark, filter := "", []string{"type==source.local"} // the contexts of other images only take space
	if c.restricted {
		mark = restricted
		filter = append(filter, "type==exec.cachemount", "type==source.git.checkout", `description~="^(shared git repo|http url) "`)
	}
	if err := c.CacheMgr.Prune(ctx, nil, client.PruneInfo{All: true, Filter: filter}); err != nil {
		return err
	}
	left, err := c.CacheMgr.DiskUsage(ctx, client.DiskUsageInfo{Filter: filter})
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return errors.New("it has private records that cannot be removed")
	}
	return b.state.writeFile(untrustedFile, mark)
}

// restrict gives a step other cache keys than in a trusted build if its result may depend on private data.
// The steps that build on it follow, because their keys include its key or the content of its result.
func (c *buildCache) restrict(v solver.Vertex, op solver.Op) solver.Op {
	definition, _ := v.Sys().(*pb.Op)
	if !c.restricted || !mayReadPrivateData(definition) {
		return op
	}
	return restrictedOp{op}
}

func mayReadPrivateData(op *pb.Op) bool {
	if source := op.GetSource(); source != nil { // downloads may have used a token
		scheme, _, _ := strings.Cut(source.Identifier, "://")
		return scheme != "local" && scheme != "docker-image"
	}
	return len(op.GetExec().GetSecretenv()) > 0 || slices.ContainsFunc(op.GetExec().GetMounts(), func(m *pb.Mount) bool {
		return m.MountType != pb.MountType_BIND && m.MountType != pb.MountType_TMPFS
	})
}

type restrictedOp struct{ solver.Op }

func (r restrictedOp) CacheMap(ctx context.Context, job solver.JobContext, index int) (*solver.CacheMap, bool, error) {
	keys, done, err := r.Op.CacheMap(ctx, job, index)
	if err != nil {
		return nil, false, err
	}
	own := *keys
	own.Digest = digest.FromString(restricted + keys.Digest.String())
	return &own, done, nil
}
