package arch

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A page is a Markdown file, named by its path from the repository root.
type page struct {
	name, text string
}

func pages(t *testing.T) (all []page) {
	t.Helper()
	root := os.DirFS(filepath.Join("..", ".."))
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "testdata" || name == "bin") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".md") {
			return err
		}
		text, err := fs.ReadFile(root, name)
		all = append(all, page{name, string(text)})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	block   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	quoted  = regexp.MustCompile("`([^`\n]+)`")
	target  = regexp.MustCompile(`\bmake ([a-z][a-z0-9-]*)`)
	setting = regexp.MustCompile(`\b([A-Z][A-Z_]+)=`)
)

// TestDocLinksResolve checks relative links, including anchors to headings.
func TestDocLinksResolve(t *testing.T) {
	anchors := make(map[string]map[string]bool)
	for _, p := range pages(t) {
		anchors[p.name] = make(map[string]bool)
		for _, found := range heading.FindAllStringSubmatch(block.ReplaceAllString(p.text, ""), -1) {
			anchors[p.name][anchor(found[1])] = true
		}
	}
	for _, p := range pages(t) {
		for _, found := range link.FindAllStringSubmatch(block.ReplaceAllString(p.text, ""), -1) {
			if strings.Contains(found[1], "://") {
				continue
			}
			file, fragment, _ := strings.Cut(found[1], "#")
			to := p.name
			if file != "" {
				to = path.Join(path.Dir(p.name), file)
			}
			if !exists(to) {
				t.Errorf("%s links to %s, which does not exist", p.name, found[1])
			} else if fragment != "" && !anchors[to][fragment] {
				t.Errorf("%s links to %s, which matches no heading", p.name, found[1])
			}
		}
	}
}

// anchor returns the anchor that GitHub generates for a heading.
func anchor(heading string) string {
	heading = link.ReplaceAllString(heading, "]")
	heading = regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(strings.TrimSpace(heading), " ", "-")
}

func exists(name string) bool {
	_, err := os.Stat(filepath.Join("..", "..", filepath.FromSlash(name)))
	return err == nil
}

// TestDocMakeTargetsExist checks the make targets and variables that the docs mention.
func TestDocMakeTargetsExist(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join("..", "..", "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	soak, err := os.ReadFile(filepath.Join("..", "..", "scripts", "soak"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pages(t) {
		commands := block.FindAllString(p.text, -1)
		for _, found := range quoted.FindAllStringSubmatch(block.ReplaceAllString(p.text, ""), -1) {
			commands = append(commands, found[1])
		}
		for _, command := range commands {
			for line := range strings.Lines(command) {
				line, _, _ = strings.Cut(line, "#")
				found := target.FindStringSubmatch(line)
				if found == nil {
					continue
				}
				if !strings.Contains(string(makefile), "\n"+found[1]+":") {
					t.Errorf("%s mentions `make %s`, which is not a Makefile target", p.name, found[1])
				}
				for _, variable := range setting.FindAllStringSubmatch(line, -1) {
					if !strings.Contains(string(makefile), "$("+variable[1]+")") && !strings.Contains(string(soak), "${"+variable[1]+":-") {
						t.Errorf("%s passes the unused variable %s to make", p.name, variable[1])
					}
				}
			}
		}
	}
}

// TestDocPathsExist checks the paths in inline code that start with a top-level directory of the
// repository.
func TestDocPathsExist(t *testing.T) {
	entries, err := os.ReadDir(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	dirs := make(map[string]bool)
	for _, entry := range entries {
		dirs[entry.Name()] = entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") && !slices.Contains([]string{"bin", "dist", "site"}, entry.Name()) // build output
	}
	for _, p := range pages(t) {
		for _, found := range quoted.FindAllStringSubmatch(block.ReplaceAllString(p.text, ""), -1) {
			for word := range strings.FieldsSeq(found[1]) {
				name := strings.TrimPrefix(word, "./")
				first, _, hasSlash := strings.Cut(name, "/")
				if hasSlash && dirs[first] && !strings.ContainsAny(name, "*…{") && !exists(strings.TrimSuffix(name, "/...")) {
					t.Errorf("%s mentions %s, which does not exist", p.name, name)
				}
			}
		}
	}
}
