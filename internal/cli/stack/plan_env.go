package stack

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
)

// packForPlan archives a directory without the .env files that git ignores, and warns about them. A
// commit would not have them, so the plan must use the stored variables instead.
func packForPlan(ctx context.Context, a *cli.App, source, dir string) (*bytes.Buffer, error) {
	root, below, err := worktree.Find(dir)
	if err != nil {
		return nil, err
	}
	all, err := packUpload(ctx, a, source, dir, dir)
	if err != nil {
		return nil, err
	}
	var kept bytes.Buffer
	ignored, from, to := worktree.Ignored(root), tar.NewReader(all), tar.NewWriter(&kept)
	for {
		header, err := from.Next()
		switch {
		case errors.Is(err, io.EOF):
			return &kept, to.Close()
		case err != nil:
			return nil, err
		case path.Base(header.Name) == ".env" && ignored(path.Join(below, header.Name), false):
			fmt.Fprintf(a.Stderr, "warning: git ignores %s, so the plan does not use it; store its variables with `gitswarm var import STACK %[1]s`\n",
				path.Join(dir, header.Name))
			continue
		}
		if err := to.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := io.Copy(to, from); err != nil {
			return nil, err
		}
	}
}
