package gitrepo

import (
	"context"
	"fmt"
	"strings"
)

// Commit creates a child of parent in which existing files have new contents, and returns its ID.
// The contents are stored as they are, without filters or conversion of line endings.
func (r *Repository) Commit(ctx context.Context, parent string, files map[string][]byte, message string) (string, error) {
	tree := parent + "^{tree}"
	for path, data := range files {
		blob, err := run(r.command(ctx, "hash-object", "-w", "--no-filters", "--stdin"), string(data))
		if err != nil {
			return "", err
		}
		if tree, err = r.replace(ctx, tree, path, blob); err != nil {
			return "", err
		}
	}
	args := []string{"commit-tree", "-p", parent}
	sign, err := r.git(ctx, "config", "--type=bool", "--default=false", "commit.gpgSign")
	if err != nil {
		return "", err
	}
	if sign == "true" { // commit-tree ignores the setting
		args = append(args, "-S")
	}
	cmd := r.command(ctx, append(args, tree)...)
	for _, role := range []string{"GIT_AUTHOR", "GIT_COMMITTER"} {
		if _, err := r.git(ctx, "var", role+"_IDENT"); err != nil { // CI jobs often have no identity
			cmd.Env = append(cmd.Env, role+"_NAME=gitswarm", role+"_EMAIL=gitswarm@localhost")
		}
	}
	return run(cmd, strings.TrimSpace(message)+"\n")
}

// replace writes a copy of a tree in which path refers to another object and keeps its mode.
func (r *Repository) replace(ctx context.Context, tree, path, object string) (string, error) {
	listing, err := r.git(ctx, "ls-tree", "-z", "--full-tree", tree)
	if err != nil {
		return "", err
	}
	name, below, isDir := strings.Cut(path, "/")
	entries := strings.Split(listing, "\x00")
	for i, entry := range entries {
		head, entryName, _ := strings.Cut(entry, "\t") // head is "MODE TYPE ID"
		if entryName != name {
			continue
		}
		idStart := strings.LastIndexByte(head, ' ') + 1
		if strings.HasPrefix(head, "160000 ") {
			return "", fmt.Errorf("edit %s: the file is in the submodule %s; override the value in a file of this repository", path, name)
		}
		if isDir {
			if object, err = r.replace(ctx, head[idStart:], below, object); err != nil {
				return "", err
			}
		}
		entries[i] = head[:idStart] + object + "\t" + name
		return run(r.command(ctx, "mktree", "-z", "--missing"), strings.Join(entries, "\x00"))
	}
	return "", fmt.Errorf("tree %s has no entry %q", tree, name)
}
