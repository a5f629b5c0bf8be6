package compose

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A driver runs one project with the commands that a user would type.
type driver interface {
	write(files map[string]file)
	up() error // also deploys an edit
	down() error
	restart(service string) error
	gaveUp(service string) bool // whether a service that crashed will stay down
	command(c command) result
	remove() error
}

// A checkout is a project's directory on a host.
type checkout struct {
	host
	name string
}

func (c checkout) write(files map[string]file) { writeFiles(c.outside(c.name), files) }

func (c checkout) do(args ...string) error { return c.run(c.name, "", args...).err() }

type dockerCompose struct{ checkout }

func (d dockerCompose) up() error                    { return d.do("up", "--detach", "--build") }
func (d dockerCompose) down() error                  { return d.do("down") }
func (d dockerCompose) restart(service string) error { return d.do("restart", service) }
func (d dockerCompose) remove() error                { return d.do("down", "--volumes") }

func (d dockerCompose) gaveUp(service string) bool {
	states := strings.Fields(d.run(d.name, "", "ps", "--all", "--format", "{{.State}}", service).stdout)
	return slices.Equal(slices.Compact(states), []string{"exited"})
}

func (d dockerCompose) command(c command) result {
	args := []string{c.verb, "-T"}
	if c.verb == "run" {
		args = append(args, "--rm", "--no-deps")
	}
	return d.run(d.name, c.stdin, slices.Concat(args, c.flags, []string{c.service.name}, c.args)...)
}

type gitswarmUp struct{ checkout }

func (g gitswarmUp) up() error     { return g.do("up") }
func (g gitswarmUp) down() error   { return g.do("down") }
func (g gitswarmUp) remove() error { return g.do("down", "--volumes") }

func (g gitswarmUp) restart(service string) error {
	return g.do("restart", g.name+"/"+service, "--wait")
}

func (g gitswarmUp) gaveUp(string) bool {
	const permanentlyDown = 2
	return g.run(g.name, "", "status", g.name, "--wait", "--timeout", "2s").exit == permanentlyDown
}

func (g gitswarmUp) command(c command) result {
	return g.run(g.name, c.stdin, slices.Concat([]string{c.verb, "-T"}, c.flags, []string{g.name + "/" + c.service.name, "--"}, c.args)...)
}

// gitswarmGit deploys a repository of its own. Its equivalent of down is a commit that deletes the stack.
type gitswarmGit struct {
	gitswarmUp
	repo           *lab.Repo
	url            string
	added, deleted bool
}

func newGitswarmGit(c checkout) *gitswarmGit {
	repo, url, err := c.cluster.NewRepo(c.name)
	must(err)
	must(repo.Write(map[string]string{"README": "An empty repository would remove nothing.\n"}))
	writeFiles(c.outside(), map[string]file{c.name: directory(0o755, 0)}) // where commands run
	return &gitswarmGit{gitswarmUp: gitswarmUp{c}, repo: repo, url: url}
}

func (g *gitswarmGit) dir() string { return filepath.Join(g.repo.Work, g.name) }

// aside is where the stack's directory is while it is deleted from git.
func (g *gitswarmGit) aside() string { return g.repo.Work + ".aside" }

func (g *gitswarmGit) write(files map[string]file) { writeFiles(g.dir(), files) }

func (g *gitswarmGit) push() (commit string) {
	commit, err := g.repo.Push("change")
	must(err)
	return commit
}

func (g *gitswarmGit) up() error {
	if g.deleted {
		g.deleted = false
		must(os.Rename(g.aside(), g.dir()))
	}
	commit := g.push()
	if !g.added {
		g.added = true
		return g.do("source", "add", "--repo", g.url, "--poll", "1h", "--yes", "--wait")
	}
	return g.do("status", g.name, "--wait", "--revision", commit)
}

var planID = regexp.MustCompile(`gitswarm approve (\S+)`)

func (g *gitswarmGit) down() error {
	g.deleted = true
	must(os.Rename(g.dir(), g.aside()))
	held := g.run(g.name, "", "status", g.name, "--wait", "--revision", g.push())
	plan := planID.FindStringSubmatch(held.stdout)
	if plan == nil {
		return held.err()
	}
	return g.do("approve", plan[1], "--wait")
}

func (g *gitswarmGit) remove() error {
	if g.do("source", "rm", g.name, "--purge", "--yes") == nil {
		return nil
	}
	return g.do("stop", g.name) // older releases cannot purge
}
