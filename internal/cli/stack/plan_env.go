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
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/manager/status"
)

// An envFile is a .env file that a plan leaves out.
type envFile struct {
	dir   string // in the uploaded tree
	shown string // its path from the working directory
}

// warnOfEnvFiles says how to store the variables of the planned stacks that have none yet. For the others, the
// file may be out of date, so importing it could undo a change such as a password rotation.
func warnOfEnvFiles(ctx context.Context, a *cli.App, plan control.Plan, omitted []envFile) {
	var stored []control.Variable
	if len(omitted) > 0 && a.Get(ctx, "/v1/variables", nil, &stored) != nil {
		return // the caller's role may not list variables, and then it cannot store them either
	}
	writeEnvWarnings(a.Stderr, plan, omitted, stored)
}

func writeEnvWarnings(w io.Writer, plan control.Plan, omitted []envFile, stored []control.Variable) {
	for _, file := range omitted {
		name := "STACK"
		for _, stack := range plan.Stacks {
			if stackDir(stack) == file.dir {
				name = stack.Name
			}
		}
		isStored := func(v control.Variable) bool {
			return !v.Preview && !v.Generated && (v.Stack == name || name == "STACK")
		}
		if !slices.ContainsFunc(stored, isStored) {
			fmt.Fprintf(w, "warning: git ignores %s, so the plan does not use it; store its variables with `gitswarm var import %s %[1]s`\n",
				file.shown, name)
		}
	}
}

// stackDir returns the directory of a planned stack, or "" if the plan does not show it.
func stackDir(stack control.PlannedStack) string {
	switch {
	case len(stack.Files) > 0:
		return path.Dir(stack.Files[0])
	case stack.Problem != nil && len(stack.Problem.Findings) > 0:
		return path.Dir(stack.Problem.Findings[0].File)
	}
	return ""
}

// packForPlan archives a directory without the .env files that git ignores, and returns those. A
// commit would not have them, so the plan must use the stored variables instead.
func packForPlan(ctx context.Context, a *cli.App, source, dir string) (_ *bytes.Buffer, omitted []envFile, err error) {
	root, below, err := worktree.Find(dir)
	if err != nil {
		return nil, nil, err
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
		return nil, nil, err
	}
	var kept bytes.Buffer
	ignored, from, to := worktree.Ignored(root), tar.NewReader(all), tar.NewWriter(&kept)
	for {
		header, err := from.Next()
		switch {
		case errors.Is(err, io.EOF):
			return &kept, omitted, to.Close()
		case err != nil:
			return nil, nil, err
		case path.Base(header.Name) == ".env" && ignored(path.Join(top, header.Name), false):
			name, _ := filepath.Rel(below, path.Join(top, header.Name)) // both are relative to the root
			omitted = append(omitted, envFile{dir: path.Dir(header.Name), shown: path.Join(dir, filepath.ToSlash(name))})
			continue
		}
		if err := to.WriteHeader(header); err != nil {
			return nil, nil, err
		}
		if _, err := io.Copy(to, from); err != nil {
			return nil, nil, err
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
