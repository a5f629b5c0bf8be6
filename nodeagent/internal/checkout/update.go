package checkout

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// Conflicts are the files that both git and a container have changed.
//
// A text file gets git's version, because it is usually configuration, which entrypoints and applications
// rewrite. The written version is kept, and a rollback brings it back. Anything else is usually data, such as a
// SQLite database that was committed by accident, and stays as it is.
type Conflicts struct {
	Replaced []string
	Kept     []string
}

// Update gives a checkout a revision of one part. That does not count as a write. Containers have other mounts
// on mountPoints, which it therefore neither removes nor replaces; see mount_namespaces(7).
func Update(dir string, part Part, mountPoints []string) (conflicts Conflicts, err error) {
	r, err := load(dir)
	if err != nil {
		return conflicts, err
	}
	if _, err := os.Lstat(filepath.Join(dir, dataDir, part.Subpath)); err != nil { // a container of its parent has removed it
		maps.DeleteFunc(r.files, func(name string, _ entry) bool { return contains(part.Subpath, name) })
	} else if r.Parts[part.Subpath] == part.Content {
		return conflicts, nil
	}
	next, err := part.scan()
	if err != nil {
		return conflicts, err
	}
	if r.Single[part.Subpath] = part.IsFile; !part.IsFile {
		delete(r.Single, part.Subpath)
	}
	r.Parts[part.Subpath] = ""
	err = edit(dir, r, mountPoints, func(e *editor) error {
		conflicts, err = e.update(part, next)
		return err
	})
	if err != nil {
		return conflicts, fmt.Errorf("update the files from git in %s: %w", dir, err)
	}
	return conflicts, nil
}

func (e *editor) update(part Part, next map[string]entry) (conflicts Conflicts, err error) {
	changed := slices.DeleteFunc(sorted(next), func(name string) bool { return e.files[name].Hash == next[name].Hash })
	removed := slices.DeleteFunc(sorted(e.files), func(name string) bool { return !contains(part.Subpath, name) || next[name].Hash != "" })
	if part.Running && slices.ContainsFunc(slices.Concat(changed, removed), e.isAboveMount) {
		return conflicts, errors.New("a link on the path of a mount has changed")
	}
	staged, err := e.stage(changed, part.path)
	if err != nil {
		return conflicts, err
	}
	for _, name := range removed {
		if e.isClean(name) {
			e.remove(name)
		}
		delete(e.files, name)
	}
	if !part.IsFile {
		if err := e.makeDirs(part.Subpath); err != nil {
			return conflicts, err
		}
	}
	for i, name := range changed {
		if err := e.updateFile(name, next[name], staged[i], &conflicts); err != nil {
			return conflicts, err
		}
	}
	for name, now := range next {
		if old := e.files[name]; old.Mode != now.Mode && now.Mode.IsRegular() {
			old.Mode = now.Mode
			e.files[name] = old
			_ = e.root.Chmod(name, now.Mode.Perm()) // a container may have removed it
		}
	}
	for sub := range e.Parts {
		if overlaps := contains(sub, part.Subpath) || contains(part.Subpath, sub); overlaps && len(changed)+len(removed) > 0 {
			e.Parts[sub] = ""
		}
	}
	e.Parts[part.Subpath] = part.Content
	return conflicts, nil
}

func (e *editor) updateFile(name string, now entry, staged string, conflicts *Conflicts) error {
	old, known := e.files[name]
	info, err := e.root.Lstat(name)
	isPlaceholder := err == nil && !known && info.Mode().IsRegular() && info.Size() == 0
	switch {
	case errors.Is(err, fs.ErrNotExist), isPlaceholder, e.isClean(name):
	case err == nil && info.IsDir() && e.removeDir(name):
	case err == nil && e.hasHash(name, now.Hash):
		now.Version = e.versionOf(name)
		e.files[name] = now
		return nil
	case err != nil || !e.isText(name): // an error means that a container has put something else in place of a parent
		conflicts.Kept, e.files[name] = append(conflicts.Kept, name), now
		return nil
	default:
		if err := e.keep(e.path(name), old.Hash, name); err != nil {
			return err
		}
		conflicts.Replaced = append(conflicts.Replaced, name)
	}

	earlier := e.keptPath(now.Hash, name) // as a container had changed this version
	if _, err := os.Lstat(earlier); err == nil {
		e.files[name] = now
		return e.put(earlier, name)
	}
	if err := e.put(staged, name); err != nil {
		return err
	}
	now.Version = e.versionOf(name)
	e.files[name] = now
	if e.mark != nil {
		e.mark.Set(name, now.Version.WithHash(now.Hash))
	}
	return nil
}

var databaseExtensions = []string{".db", ".sqlite", ".sqlite3", ".aof"}

// isText applies git's own test, which is the absence of a NUL byte in the first 8,000.
func (e *editor) isText(name string) bool {
	file, err := openFile(e.path(name))
	if err != nil {
		return false
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, 8000))
	return err == nil && !bytes.Contains(head, []byte{0}) && !slices.Contains(databaseExtensions, filepath.Ext(name))
}

// Merge adds to a volume the files that containers have written into another checkout.
func Merge(from, into string) error {
	r, err := load(from)
	if err != nil {
		return err
	}
	data := filepath.Join(from, dataDir)
	found, err := unwritten.List(data)
	if err != nil {
		return err
	}
	written := map[string]string{}
	for name, version := range found.Files {
		if r.files[name].Version == version || !(unwritten.Manifest{Sources: true}).Counts(name) {
			continue
		}
		if path := filepath.Join(data, name); r.files[name].Hash == "" || !IsContent(path, swarm.Digest("sha256:"+r.files[name].Hash)) {
			written[name] = path
		}
	}
	return Add(into, filepath.Base(from), written, nil)
}

// Add gives a volume files that a container has written elsewhere, by their names in the volume. They are linked
// where that is possible. Of two written files with one name, the newer stays in place, and the other is kept
// below the name of the origin. Earlier has the versions that were added from that origin before.
func Add(dir, origin string, files map[string]string, earlier map[string]unwritten.Version) error {
	r, err := load(dir)
	if err != nil {
		return err
	}
	err = edit(dir, r, nil, func(e *editor) error {
		for _, name := range sorted(files) {
			if err := e.add(origin, name, files[name], earlier[name]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("add written files to %s: %w", dir, err)
	}
	return nil
}

func (e *editor) add(origin, name, source string, earlier unwritten.Version) error {
	theirs, err := os.Lstat(source)
	if err != nil {
		return nil //nolint:nilerr // its container has just removed it
	}
	switch ours, err := e.root.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist), e.isClean(name), earlier != "" && e.versionOf(name) == earlier:
	case err == nil && (os.SameFile(ours, theirs) || theirs.Size() == 0):
		return nil
	case err != nil || ours.IsDir() || ours.ModTime().After(theirs.ModTime()):
		return e.keep(source, origin, name)
	default:
		if err := e.keep(e.path(name), origin, name); err != nil {
			return err
		}
	}
	staged := filepath.Join(e.staging, "added")
	if os.Link(source, staged) != nil {
		if err := copyFile(source, staged); err != nil {
			return err
		}
	}
	if err := syncAll([]string{staged}); err != nil {
		return err
	}
	defer os.Remove(staged) // it stays if the volume has got a link to the same file meanwhile
	return e.put(staged, name)
}

// Withdraw removes the files that Add has added in the given versions, unless they have changed since.
func Withdraw(dir string, files map[string]unwritten.Version) error {
	r, err := load(dir)
	if err != nil || len(files) == 0 {
		return err
	}
	return edit(dir, r, nil, func(e *editor) error {
		for name, version := range files {
			if _, inGit := e.files[name]; !inGit && e.versionOf(name) == version {
				e.remove(name)
			}
		}
		return nil
	})
}

// NoteBase records the revision of a single file that Add is about to supply in a changed form.
func NoteBase(dir, name, hash string) error {
	r, err := load(dir)
	if err != nil || r.files[name].Hash != "" {
		return err
	}
	r.files[name], r.Single[name] = entry{Name: []byte(name), Hash: hash}, true
	return r.save(dir)
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
