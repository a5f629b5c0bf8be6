package files

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// maxLinks is how many symlinks one path may pass through, as in Linux.
const maxLinks = 40

// Confined reads a Tree by the paths that a compose file writes: symlinks are
// followed as long as they stay inside, and all else is refused.
type Confined struct {
	Reads     map[string]bool // paths that were looked at, absent ones too; a final / stands for all below
	Encrypted map[string]bool // files that were read and whose content is secret, as they were asked for

	Submodules map[string]bool // that a path led to or through

	tree    Tree
	folders map[string][]Entry     // what was listed
	omits   func(path string) bool // see OmitIgnored
}

// Confine is what a compose file may reach of a tree.
func Confine(tree Tree) *Confined {
	return &Confined{tree: tree, folders: map[string][]Entry{}, Reads: map[string]bool{}, Encrypted: map[string]bool{}, Submodules: map[string]bool{}}
}

// OmitIgnored makes the paths that git ignores absent, as they are from a commit, except for one file.
func (c *Confined) OmitIgnored(except string) {
	c.omits = func(path string) bool { return path != except }
}

func (c *Confined) omitted(dir string, entry Entry) bool {
	return entry.Ignored && c.omits != nil && c.omits(path.Join(dir, entry.Name))
}

// Refusal is an error that the repository's owner can mend, unlike one of the
// Tree itself.
type Refusal struct {
	Text   string
	Absent bool // there is no such path
}

func (r *Refusal) Error() string { return r.Text }

func refusef(format string, args ...any) *Refusal {
	return &Refusal{Text: fmt.Sprintf(format, args...)}
}

// MissingFile is in the text of a Refusal for a file that the tree does not
// have: another commit may bring it.
const MissingFile = "does not exist in the repository"

func missing(format string, args ...any) *Refusal {
	return &Refusal{Text: fmt.Sprintf(format, args...), Absent: true}
}

// Read returns the content of the file that name leads to.
func (c *Confined) Read(name string, limit int64) ([]byte, error) {
	real, entry, err := c.find(name)
	if err != nil {
		return nil, err
	}
	if entry.Kind != KindFile {
		return nil, refusef("%s is a %s; expected a file", name, entry.Kind)
	}
	if entry.Size > limit {
		return nil, TooLarge(name, limit)
	}

	data, err := c.tree.ReadFile(real, limit)
	if err == nil {
		err = Filtered(data)
	}
	if err == nil {
		data, err = c.decrypt(name, data)
	}
	unusable, mends := errors.AsType[*Unusable](err)
	switch {
	case mends:
		return nil, refusef("%s %s", name, unusable.Text)
	case errors.Is(err, ErrTooLarge), err == nil && int64(len(data)) > limit:
		return nil, TooLarge(name, limit)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}

// TooLarge refuses a file that has more than limit bytes.
func TooLarge(name string, limit int64) *Refusal {
	return refusef("%s is larger than %s; make it smaller or split it", name, bytesize.Exact(limit))
}

// File is a regular file at or below a path.
type File struct {
	Path       string `cbor:"1,keyasint,omitempty"` // as asked for, with what follows it in a folder
	Size       int64  `cbor:"2,keyasint,omitempty"`
	Executable bool   `cbor:"3,keyasint,omitempty"`
	Ignored    bool   `cbor:"100,keyasint,omitempty"` // of a work tree: git leaves it out
}

// Files lists what is at name: the file itself, or all files of the folder
// and its folders, at most limit, sorted. Folder says which of the two it is.
func (c *Confined) Files(name string, limit int) (list []File, isFolder bool, err error) {
	real, entry, err := c.find(name)
	if err != nil {
		return nil, false, err
	}
	switch entry.Kind {
	case KindFile:
		return []File{{Path: name, Size: entry.Size, Executable: entry.Executable}}, false, nil
	case KindFolder:
		c.Reads[real+"/"] = true
		list, err = c.gather(nil, name, limit, 0)
		return list, true, err
	}
	return nil, false, refusef("%s is a %s; expected a file or directory", name, entry.Kind)
}

// maxFolders bounds how deep folders nest, symlinks to folders included.
const maxFolders = 64

func (c *Confined) gather(list []File, name string, limit, depth int) ([]File, error) {
	if depth > maxFolders {
		return nil, refusef("%s: directories are nested more than %d deep; check for a symlink to a parent directory", name, maxFolders)
	}
	entries, err := c.List(name)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		child := path.Join(name, entry.Name)
		if !utf8.ValidString(entry.Name) {
			return nil, refusef("file name %q is not valid UTF-8; rename it", child)
		}
		_, found, err := c.find(child)
		if err != nil {
			return nil, err
		}
		switch found.Kind {
		case KindFile:
			list = append(list, File{Path: child, Size: found.Size, Executable: found.Executable, Ignored: found.Ignored})
		case KindFolder:
			if found.Ignored {
				continue // a commit has nothing of it, and there may be much
			}
			if list, err = c.gather(list, child, limit, depth+1); err != nil {
				return nil, err
			}
		default:
			return nil, refusef("%s is a %s, which cannot be copied to a node; remove it", child, found.Kind)
		}
		if len(list) > limit {
			return nil, refusef("%s has more than %d files; put large content in an image or a volume", name, limit)
		}
	}
	return list, nil
}

// Resolve returns the path that name leads to, without symlinks. For a directory, everything below
// it counts as read, although it is not listed.
func (c *Confined) Resolve(name string) (real string, isFolder bool, err error) {
	real, entry, err := c.find(name)
	if err != nil {
		return "", false, err
	}
	if !utf8.ValidString(real) {
		return "", false, refusef("file name %q is not valid UTF-8; rename it", real)
	}
	if entry.Kind == KindFolder {
		c.Reads[real+"/"] = true
	}
	return cmp.Or(real, "."), entry.Kind == KindFolder, nil
}

// Has reports whether there is something at name.
func (c *Confined) Has(name string) bool {
	_, _, err := c.find(name)
	return err == nil
}

// List returns the entries of the folder that name leads to, sorted by name.
func (c *Confined) List(name string) ([]Entry, error) {
	real, entry, err := c.find(name)
	if err != nil {
		return nil, err
	}
	if entry.Kind != KindFolder {
		return nil, refusef("%s is a %s; expected a directory", name, entry.Kind)
	}
	entries, err := c.entries(name, real)
	if c.omits != nil {
		entries = slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return c.omitted(real, e) })
	}
	return entries, err
}

// sortedTree is a Tree whose listings are sorted by name. Every stack lists the root, so even
// checking the order would make the cost quadratic in the number of stacks.
type sortedTree interface{ ListsSorted() }

func (c *Confined) entries(name, real string) ([]Entry, error) {
	if entries, ok := c.folders[real]; ok {
		return entries, nil
	}
	entries, err := c.tree.ReadDir(real)
	if unusable, ok := errors.AsType[*Unusable](err); ok {
		return nil, refusef("%s %s", name, unusable.Text)
	}
	if err != nil {
		return nil, fmt.Errorf("list directory %q: %w", real, err)
	}
	if _, sorted := c.tree.(sortedTree); !sorted {
		entries = slices.Clone(entries)
		sort.Slice(entries, func(i, j int) bool { return entries[i].Name < entries[j].Name })
	}
	c.folders[real] = entries
	return entries, nil
}

// find follows name, component by component, to where it really is.
func (c *Confined) find(name string) (real string, entry Entry, err error) {
	if strings.ContainsRune(name, 0) {
		return "", Entry{}, refusef("path %q contains a NUL byte", name)
	}
	if !Below(path.Clean(name)) {
		return "", Entry{}, refusef("%s is outside the repository; only files in the repository can be referenced", name)
	}
	c.Reads[path.Clean(name)] = true

	entry = Entry{Kind: KindFolder}
	rest := path.Clean(name)
	for links := 0; rest != "." && rest != ""; {
		var head string
		head, rest, _ = strings.Cut(rest, "/")
		if head == ".." {
			if real == "" {
				return "", Entry{}, refusef("%s resolves outside the repository through a symlink", name)
			}
			if real = path.Dir(real); real == "." {
				real = ""
			}
			continue
		}
		if entry, err = c.step(name, real, head); err != nil {
			return "", Entry{}, err
		}
		if entry.Kind == KindSymlink {
			c.Reads[path.Join(real, head)] = true
			if links++; links > maxLinks {
				return "", Entry{}, refusef("%s passes through more than %d symlinks", name, maxLinks)
			}
			if path.IsAbs(entry.Target) || entry.Target == "" {
				return "", Entry{}, refusef("%s resolves outside the repository: %s is a symlink to %s", name, path.Join(real, head), entry.Target)
			}
			rest = joinRaw(entry.Target, rest)
			entry = Entry{Kind: KindFolder}
			continue
		}
		real = path.Join(real, head)
		if rest != "" && entry.Kind != KindFolder {
			return "", Entry{}, missing("%s %s: %s is a %s", name, MissingFile, real, entry.Kind)
		}
	}
	c.Reads[cmp.Or(real, ".")] = true
	return real, entry, nil
}

// joinRaw puts a symlink's target before what follows it, without cleaning:
// "a/.." is not "." where a is a symlink.
func joinRaw(target, rest string) string {
	parts := strings.FieldsFunc(target+"/"+rest, func(r rune) bool { return r == '/' })
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "." })
	return strings.Join(parts, "/")
}

func (c *Confined) step(name, dir, head string) (Entry, error) {
	entries, err := c.entries(name, dir)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) && dir == "" {
			return Entry{}, missing("%s %s, which is empty", name, MissingFile)
		}
		return Entry{}, err
	}
	i := sort.Search(len(entries), func(i int) bool { return entries[i].Name >= head })
	if i == len(entries) || entries[i].Name != head {
		return Entry{}, missing("%s %s", name, MissingFile)
	}
	if c.omitted(dir, entries[i]) {
		return Entry{}, missing("%s %s, because git ignores it", name, MissingFile)
	}
	if entries[i].Kind == KindSubmodule {
		return Entry{}, refusef("%s needs the submodule %s, which is not checked out: run `git submodule update --init --recursive`", name, path.Join(dir, head))
	}
	if entries[i].Submodule { // a commit's digest covers only the pinned commit, not the files in it
		c.Submodules[path.Join(dir, head)], c.Reads[path.Join(dir, head)+"/"] = true, true
	}
	return entries[i], nil
}
