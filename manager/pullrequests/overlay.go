package pullrequests

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// maxOverrideSize bounds what is read of an override file to find the files that it names.
const maxOverrideSize = 1 << 20

// pathLike matches the words of a Compose file that may be relative paths.
var pathLike = lazyregexp.New(`[\pL\pN_.][\pL\pM\pN_./@+-]*`)

// addOverrides appends the override files to a member's Compose files, and returns the tree to read them from.
// The tracked branch's version of each is merged last. The pull request's comes before it if the pull request
// has written it, so that it can add settings for what it introduces.
func (a *applier) addOverrides(rendering *Rendering, m *member) (*overlay, error) {
	files := &overlay{accepted: a.accepted.Tree, tracked: map[string]string{}, placeholders: map[string]string{}, open: a.open}
	tracked, isTracked := a.trackedStack(m.found)
	found, overrides := &rendering.Found, &compose.PreviewOverrides{Services: map[string]string{}}
	for _, name := range a.rules.Overrides {
		own, theirs := path.Join(found.Dir, name), path.Join(tracked.Dir, name)
		if !isTracked {
			theirs = own
		}
		hasOwn, ownErr := isFile(a.commit.Tree, own)
		hasTheirs, theirErr := isFile(a.accepted.Tree, theirs)
		if err := cmp.Or(ownErr, theirErr); err != nil {
			return nil, err
		}
		written := hasOwn && (a.changed == nil || slices.Contains(a.changed, own))
		if hasTheirs {
			ownText, _ := a.commit.Tree.ReadFile(own, maxOverrideSize)
			text, _ := a.accepted.Tree.ReadFile(theirs, maxOverrideSize) // loading reports the error
			written = written && string(ownText) != string(text)
			if err := files.addNamedFiles(a.commit.Tree, found.Dir, path.Dir(theirs), text); err != nil {
				return nil, err
			}
		} else if !written {
			continue
		}
		found.Files = slices.DeleteFunc(slices.Clone(found.Files), func(file string) bool { return file == own })
		if written {
			found.Files, overrides.Files = append(found.Files, own), append(overrides.Files, own)
			own += "@" + path.Base(a.accepted.Revision.Branch()) // the name that errors show for the other version
		}
		if hasTheirs {
			found.Files, overrides.Files, files.tracked[own] = append(found.Files, own), append(overrides.Files, own), theirs
		}
	}
	if deployed := a.deployed[m.Stack].WithoutPreStart(); deployed != nil {
		for _, service := range deployed.Services {
			if overrides.Services[service.Name] = service.Task.Image; service.Build != nil {
				overrides.Services[service.Name] = ""
			}
		}
	}
	rendering.Overrides = overrides
	return files, nil
}

// isFile fails only if the file could not be fetched, which says nothing about whether it exists.
func isFile(tree *gitsync.Tree, name string) (bool, error) {
	entry, err := tree.Stat(name)
	if errors.Is(err, gitsync.ErrNotFetched) {
		return false, err
	}
	return err == nil && entry.Mode.IsRegular(), nil
}

// open decrypts a file with the preview keys.
func (a *applier) open(name string, data []byte) ([]byte, error) {
	plaintext, err := a.Secrets.OpenWith(context.Background(), Environment, name, data)
	if _, ok := errors.AsType[*gitsync.Unusable](err); ok { // its own advice is to add a key to the file
		return nil, &compose.Unusable{Text: "cannot be decrypted in a preview, because any pull request could then read it; " +
			"create a separate file with test values (`gitswarm secret edit preview.env --env " + Environment + "`), " +
			"and use that one in a Compose file listed under previews.overrides"}
	}
	return plaintext, err
}

// An overlay is a pull request's file tree with some files from the source's accepted commit. Encrypted
// files are decrypted only with the preview keys.
type overlay struct {
	compose.Tree
	accepted *gitsync.Tree
	tracked  map[string]string // the path in accepted for each file that comes from there
	open     func(name string, data []byte) ([]byte, error)

	placeholders map[string]string // for the address variables in the files that were read
}

// addNamedFiles adds the files that an override file names and the pull request lacks, such as an env_file
// that is newer than the pull request.
func (o *overlay) addNamedFiles(own *gitsync.Tree, dir, trackedDir string, override []byte) error {
	for _, word := range pathLike.FindAllString(string(decoded(override)), -1) {
		name, theirs := path.Join(dir, word), path.Join(trackedDir, word)
		if _, err := own.Stat(name); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if exists, err := isFile(o.accepted, theirs); err != nil {
			return err
		} else if exists {
			o.tracked[name] = theirs
		}
	}
	return nil
}

// Open decrypts a file.
func (o *overlay) Open(name string, data []byte) ([]byte, error) {
	return o.noteVariables(o.open(name, data))
}

// ReadFile returns a file's content.
func (o *overlay) ReadFile(name string, limit int64) ([]byte, error) {
	if theirs, ok := o.tracked[name]; ok {
		return o.noteVariables(o.accepted.ReadFile(theirs, limit))
	}
	return o.noteVariables(o.Tree.ReadFile(name, limit))
}

func (o *overlay) noteVariables(data []byte, err error) ([]byte, error) {
	addPlaceholders(o.placeholders, decoded(data))
	return data, err
}

// decoded returns a file's text as the loader reads it, which accepts UTF-16.
func decoded(data []byte) []byte {
	if text, err := textfile.Decode(data); err == nil {
		return text
	}
	return data
}

// ReadDir lists a directory, including what comes from the accepted commit.
func (o *overlay) ReadDir(dir string) ([]compose.Entry, error) {
	entries, err := o.Tree.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	prefix := strings.TrimPrefix(path.Clean(dir)+"/", "./")
	for _, name := range slices.Sorted(maps.Keys(o.tracked)) {
		below, inside := strings.CutPrefix(name, prefix)
		if !inside {
			continue
		}
		stat, _ := o.accepted.Stat(o.tracked[name])
		entry := compose.Entry{Name: below, Kind: compose.KindFile, Size: stat.Size}
		if parent, _, nested := strings.Cut(below, "/"); nested {
			entry = compose.Entry{Name: parent, Kind: compose.KindFolder}
		}
		entries = slices.DeleteFunc(slices.Clone(entries), func(e compose.Entry) bool { return e.Name == entry.Name })
		entries, err = append(entries, entry), nil
	}
	return entries, err
}
