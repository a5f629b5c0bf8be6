// Package contexts stores the remote clusters that the CLI can connect to, along with their tokens,
// in a file that only the current user can read.
package contexts

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/prose"
)

// Context holds the address and credentials of a remote cluster.
type Context struct {
	Name  string `yaml:"name"`
	Host  string `yaml:"host"`
	Token string `yaml:"token,omitempty"`
	CA    string `yaml:"ca,omitempty"` // trusted root certificates in PEM; more than one only during CA rotation
}

// File is the contents of contexts.yaml. The file contains tokens, so its mode is 0600.
type File struct {
	Current  string    `yaml:"current,omitempty"`
	Contexts []Context `yaml:"contexts"`
	path     string
}

// Read loads the current user's contexts. A missing file is treated as empty.
func Read() (File, error) {
	var r File
	dir, err := os.UserConfigDir()
	if err != nil {
		return r, nil // a service account without a home directory has no contexts
	}
	r.path = filepath.Join(dir, "gitswarm", "contexts.yaml")
	data, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, fmt.Errorf("read contexts: %w", err)
	}
	if _, err := textfile.ReadYAML(data, &r); err != nil {
		return r, fmt.Errorf("read contexts %s: %w", r.path, err)
	}
	return r, nil
}

// Update loads the current user's contexts, passes them to the given function and saves the result
// atomically. A lock on the directory serializes concurrent calls.
func Update(change func(*File) error) error {
	file, err := Read()
	if err != nil {
		return err
	}
	if file.path == "" {
		return errors.New("save contexts: the current user has no home directory; set XDG_CONFIG_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(file.path), 0o700); err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	dir, err := os.Open(filepath.Dir(file.path))
	if err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	defer dir.Close()
	lock(dir)

	if file, err = Read(); err != nil {
		return err
	}
	if err := change(&file); err != nil {
		return err
	}
	data, err := yaml.Marshal(file)
	if err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	target, err := atomicfile.Target(file.path)
	if err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	if err := atomicfile.WriteFile(target, data); err != nil {
		return fmt.Errorf("save contexts: %w", err)
	}
	return nil
}

// Put adds a context, replacing any existing context with the same name.
func (r *File) Put(added Context) {
	r.Contexts = slices.DeleteFunc(r.Contexts, func(c Context) bool { return c.Name == added.Name })
	r.Contexts = append(r.Contexts, added)
	slices.SortFunc(r.Contexts, func(a, b Context) int { return strings.Compare(a.Name, b.Name) })
}

// Find returns the context with the given name.
func (r File) Find(name string) (Context, error) {
	var names []string
	for _, c := range r.Contexts {
		if c.Name == name {
			return c, nil
		}
		names = append(names, c.Name)
	}
	remedy := cmp.Or(prose.DidYouMean(editdistance.Nearest(name, names)), "run `gitswarm context ls` to list contexts")
	return Context{}, fmt.Errorf("context %q not found; %s", name, remedy)
}
