package compose

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

// The loader does not read the directories that a stack mounts, which may be large. The manager reads
// them when it stores them, and `validate` reads those of a working tree. Both report what they find
// in the same way, through DirectoryScan.

// directoryKey is the prefix of File.Content until a directory is stored. Its path in the tree follows.
const directoryKey = string(swarm.FileDirectory) + ":"

// maxLinkWarnings bounds the warnings about one mounted directory's symbolic links.
const maxLinkWarnings = 10

// A DirectoryScan collects the entries of a mounted directory that need more than a copy.
type DirectoryScan struct {
	Path string // in the tree

	// Optional reports whether a file, given by its path in the tree, stays encrypted if it cannot be
	// decrypted. If it is nil, every such file refuses the stack.
	Optional func(name string) bool

	links [][2]string // name and target of relative links that leave the directory
	files []string    // encrypted or filtered

	missing []string // warnings about submodules that are not checked out
}

// NewDirectoryScan starts the scan of a loaded swarm.FileDirectory.
func NewDirectoryScan(dir swarm.File) *DirectoryScan {
	return &DirectoryScan{Path: strings.TrimPrefix(string(dir.Content), directoryKey)}
}

// Link notes a symbolic link. Names are relative to the directory.
func (s *DirectoryScan) Link(name, target string) {
	if !path.IsAbs(target) && !files.Below(path.Join(path.Dir(name), target)) && len(s.links) < maxRepoFiles {
		s.links = append(s.links, [2]string{name, target})
	}
}

// File notes a file, and reports whether it needs more than a copy.
func (s *DirectoryScan) File(name string, data []byte) bool {
	special := sops.Recognise(data) || files.Cipher(data) != "" || files.Filtered(data) != nil
	if special && len(s.files) <= maxRepoFiles {
		s.files = append(s.files, name)
	}
	return special
}

// linkWarnings names the links that lead to no mount of the container. The repository may have their
// targets, but the container does not.
func (s *DirectoryScan) linkWarnings(task swarm.TaskSpec, dir swarm.File) (warnings []string) {
	for _, link := range s.links {
		leadsTo := path.Join(dir.Target, path.Dir(link[0]), link[1])
		if task.CoverOf(leadsTo).Target == "" && len(warnings) < maxLinkWarnings {
			warnings = append(warnings, strings.ToValidUTF8(fmt.Sprintf(
				"%s is a symlink that leaves the mounted directory, so it points to %s in the image; mount its target there, or replace it with a copy",
				path.Join(dir.Name, link[0]), leadsTo), "\ufffd"))
		}
	}
	return warnings
}

// visibleFiles returns the noted files that no other mount hides, as files to mount over the directory.
func (s *DirectoryScan) visibleFiles(task swarm.TaskSpec, dir swarm.File) (visible []swarm.File) {
	for _, name := range s.files {
		file := swarm.File{Kind: swarm.FileRepo, Name: path.Join(s.Path, name), Target: path.Join(dir.Target, name), Writable: dir.Writable}
		file.Content = swarm.Digest(string(swarm.FileRepo) + ":" + file.Name)
		if task.CoverOf(file.Target).Target == dir.Target {
			visible = append(visible, file)
		}
	}
	return visible
}

// ApplyScan completes a service's mount of a scanned directory. It returns the files to mount over the
// directory, whose decrypted contents it adds to Contents, and adds warnings to Findings. It fails with
// *Error if a file is unusable.
func (l *Loaded) ApplyScan(service swarm.Service, dir swarm.File, scan *DirectoryScan) (decrypted []swarm.File, err error) {
	finding := func(class swarm.Class, text string) swarm.Finding {
		file, line := l.Place(service.Name, "volumes")
		name := swarm.DeclaredService(service.Name)
		return swarm.Finding{Rule: "services." + name + ".volumes", Class: class, Service: name, File: file, Line: line, Text: text}
	}
	warnings, size := scan.linkWarnings(service.Task, dir), 0
	for _, file := range scan.visibleFiles(service.Task, dir) {
		found, _, err := l.from.Files(file.Name, 1)
		data, known := l.Contents[string(file.Content)]
		if err == nil && !known {
			data, err = l.from.Read(file.Name, maxRepoBytes)
		}
		if _, refused := errors.AsType[*files.Refusal](err); refused && l.from.Encrypted[file.Name] && scan.Optional != nil && scan.Optional(file.Name) {
			if len(warnings) < maxLinkWarnings+maxUnusable {
				warnings = append(warnings, strings.ToValidUTF8(file.Name, "\ufffd")+" stays encrypted, because this stack's keys do not decrypt it; "+
					"if the application reads it, encrypt it with `gitswarm secret encrypt`")
			}
			continue
		}
		if size += len(data); err == nil && (size > maxRepoBytes || len(scan.files) > maxRepoFiles) {
			err = &files.Refusal{Text: fmt.Sprintf("%s has more than %s or %d encrypted files; mount a directory with fewer", dir.Name, bytesize.Exact(maxRepoBytes), maxRepoFiles)}
		}
		if err == nil && file.Name != strings.ToValidUTF8(file.Name, "") {
			err = &files.Refusal{Text: fmt.Sprintf("the name of the encrypted file %q is not valid UTF-8; rename it", file.Name)}
		}
		if refused, ok := errors.AsType[*files.Refusal](err); ok {
			return nil, &Error{Findings: []swarm.Finding{finding(swarm.Refused, refused.Text)}}
		}
		if err != nil {
			return nil, err
		}
		if l.from.Encrypted[file.Name] {
			l.Contents[string(file.Content)], l.Encrypted[string(file.Content)] = data, true
			file.Mode = repoFileMode(found[0])
			decrypted = append(decrypted, file)
		} else if program := files.Cipher(data); program != "" && len(warnings) < maxLinkWarnings+maxUnusable {
			warnings = append(warnings, notDecrypted(file.Name, program))
		}
	}
	for _, text := range warnings {
		if warning := finding(swarm.Warned, text); !slices.Contains(l.Findings, warning) {
			l.Findings = append(l.Findings, warning)
		}
	}
	return decrypted, nil
}

// scanDirectories is ApplyScan for `validate`. It adds the noted files to the result, where they are
// checked like files that are mounted alone.
func scanDirectories(tree Tree, result rendered) rendered {
	from, scans := files.Confine(tree), map[swarm.Digest]*DirectoryScan{}
	if result.Paths == nil {
		result.Paths = map[string]string{}
	}
	for i, service := range result.Stack.Services {
		for _, dir := range service.Task.Files {
			if dir.Kind != swarm.FileDirectory {
				continue
			}
			if scans[dir.Content] == nil {
				scans[dir.Content] = NewDirectoryScan(dir)
				scans[dir.Content].walk(tree, from, "")
			}
			for _, text := range append(scans[dir.Content].linkWarnings(service.Task, dir), scans[dir.Content].missing...) {
				warning := result.user(string(dir.Content))
				warning.Class, warning.Text = swarm.Warned, text
				result.Findings = append(result.Findings, warning)
			}
			for _, file := range scans[dir.Content].visibleFiles(service.Task, dir) {
				result.Paths[string(file.Content)] = file.Name
				task := &result.Stack.Services[i].Task
				task.Files = append(slices.Clip(task.Files), file)
			}
		}
	}
	return result
}

// walk scans a directory of a working tree. What it cannot read is left to the cluster.
func (s *DirectoryScan) walk(tree Tree, from *files.Confined, dir string) {
	entries, _ := tree.ReadDir(path.Join(s.Path, dir))
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
	for _, entry := range entries {
		switch name := path.Join(dir, entry.Name); {
		case entry.Ignored:
		case entry.Kind == KindFolder:
			s.walk(tree, from, name)
		case entry.Kind == KindSubmodule:
			s.missing = append(s.missing, "the submodule "+path.Join(s.Path, name)+" is not checked out, so its files were not validated; run `git submodule update --init --recursive`")
		case entry.Kind == KindSymlink:
			s.Link(name, entry.Target)
		case entry.Kind == KindFile && entry.Size > maxSniffBytes:
			head, _ := from.Head(path.Join(s.Path, name))
			s.File(name, head)
		case entry.Kind == KindFile:
			data, _ := tree.ReadFile(path.Join(s.Path, name), maxSniffBytes)
			s.File(name, data)
		}
	}
}
