package up

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// projectFlags select a project, as Docker Compose's flags of the same names do.
type projectFlags struct {
	files, envFiles, profiles, services []string
	name                                string

	piped map[string][]byte // the contents of envFiles that can be read only once
}

func (f *projectFlags) add(cmd *cobra.Command) {
	f.piped = map[string][]byte{}
	cmd.Flags().StringArrayVarP(&f.files, "file", "f", nil, "Compose file; can be repeated (default: compose.yaml and its override file)")
	cmd.Flags().StringVarP(&f.name, "project-name", "p", "", "name of the stack (default: the name in the Compose file, or the directory's)")
	cmd.Flags().StringArrayVar(&f.envFiles, "env-file", nil, "file with variables to use instead of .env; can be repeated")
}

// A project is a stack in a working tree. The paths in Found are relative to root.
type project struct {
	gitsync.Found
	root      string            // top of the git repository, or else the parent of the project's directory
	variables map[string]string // from .env; nil if there is none or it is committed

	services   []string               // those that the command names
	envFiles   map[string]fs.FileInfo // the regular files of --env-file, as they were read
	skipDotEnv bool                   // .env is not used for interpolation
	shell      map[string]string      // the environment, and below it the variables of --env-file
}

func (p *project) abs(name string) string { return filepath.Join(p.root, name) }
func (p *project) hostDir() string        { return p.abs(p.Dir) }
func (p *project) envFile() string        { return path.Join(p.Dir, ".env") }

func findProject(flags projectFlags) (*project, error) {
	p := &project{services: flags.services, shell: shellVariables()}
	if err := p.readEnvFiles(flags); err != nil {
		return nil, err
	}
	dir, files, err := p.locate(flags.files)
	if err != nil {
		return nil, err
	}
	if err := p.discover(dir, files); err != nil {
		return nil, err
	}
	env, err := readEnv(filepath.Join(dir, ".env"), p.shell)
	if err != nil {
		return nil, err
	}
	if !p.committed(p.envFile()) {
		p.variables = env
	}
	if p.Profiles = flags.profiles; len(p.Profiles) == 0 {
		p.Profiles = strings.FieldsFunc(p.setting("COMPOSE_PROFILES", env), func(r rune) bool { return r == ',' })
	}
	name := cmp.Or(flags.name, p.setting("COMPOSE_PROJECT_NAME", env))
	for _, finding := range p.Findings {
		if name == "" || finding.Rule != "name" {
			return nil, errors.New(compose.FindingText(finding))
		}
	}
	p.Name = cmp.Or(swarm.StackName(name), p.Name)
	return p, checkName(string(p.Name))
}

// setting returns one of Docker Compose's own variables, given the contents of .env.
func (p *project) setting(name string, dotEnv map[string]string) string {
	if p.skipDotEnv {
		return p.shell[name]
	}
	return cmp.Or(os.Getenv(name), dotEnv[name])
}

var validName = lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,62}$`)

func checkName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid project name %q: use at most 63 lower-case letters, digits, '-' and '_'", name)
	}
	return nil
}

var errNoProject = errors.New("no compose.yaml or docker-compose.yml in this directory or its parents → change to the project's directory, or pass -f FILE")

// locate returns the project's directory and the explicitly selected files, as absolute paths.
func (p *project) locate(selected []string) (dir string, files []string, err error) {
	if len(selected) == 0 {
		env, err := readEnv(".env", p.shell)
		if err != nil {
			return "", nil, err
		}
		selected = filepath.SplitList(p.setting("COMPOSE_FILE", env))
	}
	for _, file := range selected {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			return "", nil, fmt.Errorf("%s is not a file → check -f and COMPOSE_FILE", file)
		}
		if dir, err = realPath(filepath.Dir(file)); err != nil {
			return "", nil, err
		}
		files = append(files, filepath.Join(dir, filepath.Base(file)))
	}
	if len(files) > 0 {
		return filepath.Dir(files[0]), files, nil
	}
	for dir, err = realPath("."); err == nil && dir != "/"; dir = filepath.Dir(dir) {
		names := []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}
		if slices.ContainsFunc(names, func(name string) bool { return exists(filepath.Join(dir, name)) }) {
			return dir, nil, nil
		}
	}
	return "", nil, cmp.Or(err, errNoProject)
}

func (p *project) discover(dir string, files []string) (err error) {
	if p.root, dir, err = worktree.Find(dir); err != nil {
		return err
	}
	for i, file := range files {
		if files[i], err = filepath.Rel(p.root, file); err != nil || !filepath.IsLocal(files[i]) {
			return fmt.Errorf("%s is outside %s → move it next to the first Compose file", file, p.root)
		}
	}
	folder, err := gitsync.OpenFolder(p.root)
	if err != nil {
		return err
	}
	defer folder.Close()
	var found bool
	if p.Found, found, err = gitsync.FindProject(folder, path.Clean("/" + dir)[1:], files, filepath.Base(p.root)); !found {
		return cmp.Or(err, errNoProject)
	}
	return nil
}

func (p *project) committed(name string) bool {
	for _, entry := range worktree.IndexEntries(p.root) {
		if entry.Name == name {
			return true
		}
	}
	return false
}

func realPath(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(name)
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
