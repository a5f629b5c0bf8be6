package gitsync

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// discoverNames returns the stacks of some files as NAME=DIR, with a ! if they are refused.
func discoverNames(t *testing.T, files map[string]string, known map[swarm.StackName]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte("services: {web: {image: web}}\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if stacks, listed := files[ListingFile]; listed {
		if err := os.WriteFile(filepath.Join(dir, ListingFile), []byte("environments: {production: {stacks: ["+stacks+"]}}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	commit, err := FromDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	discovered, err := Discover(commit.Tree, Search{Rule: swarm.DiscoverAll, Repository: "Repo", Known: known})
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, f := range discovered.Stacks {
		name, _, _ := strings.Cut(string(f.Name), "-")
		all = append(all, fmt.Sprintf("%s=%s%s", name, f.Dir, strings.Repeat("!", min(len(f.Findings), 1))))
	}
	return strings.Join(all, " ")
}

func TestStacksKeepTheirNamesAndTheirMistakes(t *testing.T) {
	type files = map[string]string
	type known = map[swarm.StackName]string
	for claim, test := range map[string]struct {
		files files
		known known
		want  string
	}{
		"the root is listed":            {files{"compose.yaml": "", ListingFile: "{path: .}"}, nil, "repo="},
		"with files":                    {files{"compose.yaml": "", "x.yml": "", ListingFile: "{path: ./, files: [x.yml, compose.yaml]}"}, nil, "repo="},
		"with variables":                {files{"docker-stack.yml": "", ListingFile: "{path: ., variables: {A: b}}"}, nil, "repo="},
		"with other files":              {files{"a.yml": "", ListingFile: "{path: ., files: [a.yml]}"}, known{"repo": ""}, "repo="},
		"a file at the root is listed":  {files{"blog.yml": "", ListingFile: "{path: .}"}, nil, "blog="},
		"a file below it is listed":     {files{"x/blog.yml": "", ListingFile: "{path: x}"}, known{"blog": "x"}, "blog=x"},
		"a new one has the folder's":    {files{"x/blog.yml": "", ListingFile: "{path: x, files: [blog.yml]}"}, nil, "x=x"},
		"two files of a folder":         {files{"x/a.yml": "", "x/b.yml": "", ListingFile: "{path: x, files: [a.yml]}, {path: x, files: [b.yml]}"}, nil, "a=x b=x"},
		"no name can be derived":        {files{"магазин/compose.yaml": "", "a/compose.yaml": ""}, nil, "a=a unnamed=магазин!"},
		"a stack loses its name":        {files{"магазин/compose.yaml": ""}, known{"shop": "магазин"}, "shop=магазин!"},
		"a path is not UTF-8":           {files{"caf\xe9/compose.yaml": ""}, nil, "caf=caf\xe9!"},
		"a name is taken":               {files{"a/compose.yaml": "name: b", "b/compose.yaml": "", ListingFile: "{path: a}, {path: b}"}, known{"b": "b"}, "b=b unnamed=a!"},
		"a guess takes no name":         {files{"z/b/compose.yaml": "", ListingFile: "{path: b}, {path: z/b}"}, nil, "b=z/b unnamed=b!"},
		"an entry has a mistake":        {files{"a/compose.yaml": "", "b/compose.yaml": "", ListingFile: "{path: a, naem: x}, {path: b}"}, known{"x": "a"}, "b=b x=a!"},
		"an entry has an invalid name":  {files{"a/compose.yaml": "", "b/compose.yaml": "", ListingFile: "{path: a, name: A A}, {path: b}"}, nil, "a=a! b=b"},
		"an entry follows no known one": {files{"a/compose.yaml": "", "b/compose.yaml": "", ListingFile: "{path: a, after: c}, {path: b}"}, nil, "a=a! b=b"},
	} {
		if got := discoverNames(t, test.files, test.known); got != test.want {
			t.Errorf("%s: got %q, want %q", claim, got, test.want)
		}
	}
}
