package up

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// writeNextStep prints the command that switches to following git, and what will change then.
func writeNextStep(a *cli.App, s *snapshot) {
	p := s.project
	first := "commit and push"
	if !exists(p.abs(".git")) {
		first = "commit this directory to a git repository, without .env"
	}
	if cwd, _ := realPath("."); cwd != p.hostDir() {
		first += ", change to " + p.hostDir()
	}
	fmt.Fprintln(a.Stdout)
	if differences := s.differencesInGit(); len(differences) > 0 {
		fmt.Fprintf(a.Stdout, "when deployed from git, this project will differ:\n  %s\n", strings.Join(differences, "\n  "))
	}
	command := "gitswarm init --repo . --yes --wait"
	if environment, found := p.findInGit(); !found {
		fmt.Fprintf(a.Stdout, "git needs this project's name and files in %s:\n  %s\n", filepath.Join(p.hostDir(), gitsync.ListingFile), p.listing())
	} else if environment != "" {
		command += " --env " + environment
	}
	fmt.Fprintf(a.Stdout, "to follow git with the same volumes and variables, %s, then run:\n  %s\n", first, a.Paint.Cyan(command))
}

// findInGit reports whether a source would find the same stack, and in which environment. Volumes
// and variables belong to the stack's name.
func (p *project) findInGit() (environment string, found bool) {
	folder, err := gitsync.OpenFolder(p.root)
	if err != nil {
		return "", false
	}
	defer folder.Close()
	same := func(f gitsync.Found) bool {
		return f.Name == p.Name && slices.Equal(f.Files, p.Files) && slices.Equal(f.Profiles, p.Profiles)
	}
	if !exists(p.abs(gitsync.ListingFile)) && !exists(filepath.Join(p.hostDir(), gitsync.ListingFile)) {
		stack, _, _ := gitsync.FindProject(folder, p.Dir, nil, p.repositoryName()) // much cheaper than Discover
		return "", same(stack)
	}
	for _, environment := range []string{"", "production", "prod"} {
		search := gitsync.Search{Path: p.Dir, Environment: environment, Rule: swarm.DiscoverAll, Repository: p.repositoryName()}
		if listed, err := gitsync.Discover(folder, search); err == nil && slices.ContainsFunc(listed.Stacks, same) {
			return environment, true
		}
	}
	return "", false
}

var remoteName = lazyregexp.New(`\[remote "[^\[]*\surl\s*=.*[/:]([^/:\s]+?)(?:\.git)?/?\s`)

// repositoryName returns the name that a source gives to a stack at the root of the repository.
func (p *project) repositoryName() string {
	config, _ := os.ReadFile(p.abs(".git/config")) // there may be none
	if match := remoteName.FindSubmatch(config); match != nil {
		return string(match[1])
	}
	return filepath.Base(p.root)
}

// listing returns a gitswarm.yaml for the project's directory.
func (p *project) listing() string {
	entry := map[string]any{"path": ".", "name": p.Name}
	var files []string
	for _, file := range p.Files {
		relative, _ := filepath.Rel(cmp.Or(p.Dir, "."), file) // both are relative to the root
		files = append(files, relative)
	}
	if entry["files"] = files; len(p.Profiles) > 0 {
		entry["profiles"] = p.Profiles
	}
	text, _ := json.Marshal(entry) // strings only
	return fmt.Sprintf("environments: {production: {stacks: [%s]}}", text)
}
