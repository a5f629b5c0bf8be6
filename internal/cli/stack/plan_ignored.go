package stack

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/manager/status"
)

// ignoredFiles are the files that a plan of a directory leaves out.
type ignoredFiles struct {
	top   string   // the root of the uploaded tree, as a path from the working directory
	names []string // in that tree
}

// local returns the path of an uploaded file from the working directory.
func (f ignoredFiles) local(name string) string {
	name = filepath.Join(f.top, name)
	absolute, _ := filepath.Abs(name) // on failure, so does Rel
	working, _ := os.Getwd()
	if short, err := filepath.Rel(working, absolute); err == nil && !filepath.IsAbs(name) {
		name = short // without a detour through the repository's root
	}
	return filepath.ToSlash(name)
}

// warnOfIgnoredFiles names the ignored files that a stack would have read.
func warnOfIgnoredFiles(ctx context.Context, a *cli.App, plan control.Plan, ignored ignoredFiles) {
	var stored []control.Variable
	isEnvFile := func(name string) bool { return path.Base(name) == ".env" }
	if slices.ContainsFunc(ignored.names, isEnvFile) && a.Get(ctx, "/v1/variables", nil, &stored) != nil {
		ignored.names = slices.DeleteFunc(ignored.names, isEnvFile) // a role that may not list variables cannot store them either
	}
	ignored.warn(a.Stderr, plan, stored)
}

func (f ignoredFiles) warn(w io.Writer, plan control.Plan, stored []control.Variable) {
	readByName := regexp.MustCompile(`^((docker-)?compose(\.override)?|gitswarm)\.ya?ml$`)
	texts := f.composeTexts(plan)
	for _, name := range f.names {
		base, advice := path.Base(name), ""
		mentions := func(text []byte) bool { return bytes.Contains(text, []byte(base)) }
		if base == ".env" {
			stack, hasVariables := ownerOfEnvFile(plan, name, stored)
			if hasVariables { // the file may be out of date, so importing it could undo a password rotation
				continue
			}
			advice = fmt.Sprintf("; store its variables with `gitswarm var import %s %s`", stack, f.local(name))
		} else if !readByName.MatchString(base) && !slices.ContainsFunc(texts, mentions) {
			continue
		}
		fmt.Fprintf(w, "warning: git ignores %s, so the plan does not use it%s\n", f.local(name), advice)
	}
}

// composeTexts returns the contents of the planned stacks' Compose files.
func (f ignoredFiles) composeTexts(plan control.Plan) (texts [][]byte) {
	if len(f.names) == 0 {
		return nil
	}
	for _, stack := range plan.Stacks {
		for _, name := range stackFiles(stack) {
			if text, err := os.ReadFile(f.local(name)); err == nil { // a finding need not have a file
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// ownerOfEnvFile returns the stack that a .env file belongs to, or "STACK", and whether it has stored variables.
func ownerOfEnvFile(plan control.Plan, file string, stored []control.Variable) (name string, hasVariables bool) {
	name = "STACK"
	for _, stack := range plan.Stacks {
		if files := stackFiles(stack); len(files) > 0 && path.Dir(files[0]) == path.Dir(file) {
			name = stack.Name
		}
	}
	return name, slices.ContainsFunc(stored, func(v control.Variable) bool {
		return !v.Preview && !v.Generated && (v.Stack == name || name == "STACK")
	})
}

// stackFiles returns the Compose files of a planned stack, as far as the plan shows them.
func stackFiles(stack control.PlannedStack) []string {
	if len(stack.Files) == 0 && stack.Problem != nil && len(stack.Problem.Findings) > 0 {
		return []string{stack.Problem.Findings[0].File}
	}
	return stack.Files
}

// packForPlan archives what a commit of a directory would have.
func packForPlan(ctx context.Context, a *cli.App, source, dir string) (archive *worktree.Archive, ignored ignoredFiles, err error) {
	root, below, err := worktree.Find(dir)
	if err != nil {
		return nil, ignored, err
	}
	ignored.top = filepath.ToSlash(dir)
	if at, found := enclosingSourcePath(ctx, a, source, root, below); found {
		ignored.top += strings.Repeat("/..", strings.Count(below, "/")+1)
		archive, _, err = packStacks(ctx, a, source, filepath.Join(root, at), worktree.Uncommitted)
	} else {
		archive, err = packUpload(ctx, a, source, dir, dir, worktree.Uncommitted)
	}
	if err == nil {
		ignored.names = archive.Omitted
	}
	return archive, ignored, err
}

// enclosingSourcePath returns the source's path if a directory, which is at below in the tree at root, is that
// directory or inside it. Otherwise the directory stands for the repository's root.
func enclosingSourcePath(ctx context.Context, a *cli.App, source, root, below string) (at string, found bool) {
	var sources []status.Source
	if below == "." || a.Get(ctx, "/v1/sources", nil, &sources) != nil { // the plan's own request reports the error
		return "", false
	}
	exists := func(names ...string) bool {
		_, err := os.Stat(filepath.Join(names...))
		return err == nil
	}
	for _, s := range sources {
		switch at := path.Clean("/" + s.Path)[1:]; {
		case source != "" && source != s.ID:
		case at == "":
			found = exists(root, ".git") && !worktree.Ignored(root)(below, true)
		case strings.HasPrefix(below+"/", at+"/") && !exists(root, below, at):
			return at, true
		}
	}
	return "", found
}
