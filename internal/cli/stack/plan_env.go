package stack

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/manager/status"
)

// packForPlan archives a directory without the .env files that git ignores, and warns about them. A
// commit would not have them, so the plan must use the stored variables instead.
func packForPlan(ctx context.Context, a *cli.App, source, dir string) (*bytes.Buffer, error) {
	root, below, err := worktree.Find(dir)
	if err != nil {
		return nil, err
	}
	var all *bytes.Buffer
	top := below // the archive's root, as a path in the repository
	if at := enclosingSourcePath(ctx, a, source, dir, below); at != "" {
		top = "."
		all, _, err = packStacks(ctx, a, source, filepath.Join(root, at))
	} else {
		all, err = packUpload(ctx, a, source, dir, dir)
	}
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
		case path.Base(header.Name) == ".env" && ignored(path.Join(top, header.Name), false):
			name, _ := filepath.Rel(below, path.Join(top, header.Name)) // both are relative to the root
			fmt.Fprintf(a.Stderr, "warning: git ignores %s, so the plan does not use it; store its variables with `gitswarm var import STACK %[1]s`\n",
				path.Join(dir, filepath.ToSlash(name)))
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

// enclosingSourcePath returns the source's path if dir, which is at below in its repository, is that
// directory or inside it. Otherwise it returns "", and dir stands for the repository's root.
func enclosingSourcePath(ctx context.Context, a *cli.App, source, dir, below string) string {
	var sources []status.Source
	if below == "." || a.Get(ctx, "/v1/sources", nil, &sources) != nil { // the plan's own request reports the error
		return ""
	}
	for _, s := range sources {
		at := path.Clean("/" + s.Path)[1:]
		if source != "" && source != s.ID || !strings.HasPrefix(below+"/", at+"/") {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, at)); err != nil {
			return at
		}
	}
	return ""
}
