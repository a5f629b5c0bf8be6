package compose

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A row is a decision in the table of docs/reference/compose.md.
type row struct {
	gitOnly bool
	named   bool // validate names it
}

func (r row) covers(way string) bool { return way == throughGit || way == throughUp && !r.gitOnly }

var tableRow = regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| (git|both) \\| (yes|no) \\|")

func readTable() map[string]row {
	page, err := os.ReadFile("../../docs/reference/compose.md")
	must(err)
	table := map[string]row{}
	for _, cells := range tableRow.FindAllStringSubmatch(string(page), -1) {
		table[cells[1]] = row{gitOnly: cells[2] == "git", named: cells[3] == "yes"}
	}
	return table
}

func TestEveryDecisionIsDocumented(t *testing.T) {
	table := readTable()
	for _, d := range decisions {
		if _, found := table[d.id]; !found {
			t.Errorf("decision %s has no row in docs/reference/compose.md", d.id)
		}
	}
}

// decisions say which differences each row of the table explains. They are as narrow as the row's
// text, so that they hide no bug.
var decisions = []struct {
	id      string
	applies func(*trial, difference) bool
}{
	{"new-container", func(_ *trial, d difference) bool {
		return d.isMark() && d.got == absent && d.mount().kind == layer && !oneOf(d.step, "exec", "run")
	}},
	{"hostname", func(_ *trial, d difference) bool {
		return (d.aspect == "hostname" || d.aspect == "env" && d.subject == "HOSTNAME") && d.service.keys["hostname"] == nil && d.got != absent
	}},
	{"docker-files", func(t *trial, d difference) bool {
		return d.aspect == "file" && oneOf(d.subject, "/.dockerenv", "/etc/mtab") && d.got == absent ||
			oneOf(d.aspect, "mode", "executable", "content") && t.isFileMountPoint(d)
	}},
	{"container-name", func(t *trial, d difference) bool {
		return d.aspect == "name" && d.want == absent && strings.HasPrefix(d.subject, t.name+"-"+d.got+"-1") && t.service(d.got).keys["container_name"] != nil
	}},
	{"default-restart", func(_ *trial, d difference) bool {
		return d.aspect == "restarted" && d.got == "true" && !d.service.restarts && d.service.keys["restart"] == nil
	}},
	{"unset-variables", func(t *trial, d difference) bool {
		return t.unset && d.aspect == "outcome" && d.step == "start" && strings.Contains(d.got, "UNSET")
	}},
	{"shell-variables", func(_ *trial, d difference) bool {
		return d.aspect == "env" && d.subject == "FROM_SHELL" && d.got == `"default"`
	}},
	{"virtual-ip", func(_ *trial, d difference) bool {
		return d.aspect == "name" && d.want == d.got+" "+d.got
	}},
	{"config-files", (*trial).explainedByConfigFiles},
	{"tmpfs-mode", func(t *trial, d difference) bool {
		m := d.mount()
		return m.kind == tmpfs && (d.subject == m.target && (oneOf(d.aspect, "mode", "writable") || t.followsFromMode(d)) || t.followsFromWritability(d))
	}},
	{"build-modes", func(t *trial, d difference) bool {
		return d.isFile() && within(d.subject, builtDir) && (d.aspect == "mode" && oneOf(d.got, "0644", "0755") ||
			t.followsFromMode(d) || path.Base(d.subject) == emptyDir && d.got == absent)
	}},
	{"git-writes", func(_ *trial, d difference) bool {
		m := d.mount()
		return d.way == throughGit && oneOf(m.kind, bindDirectory, bindFile) && !m.readOnly && d.lacksWrites()
	}},
	{"git-files", (*trial).explainedByGitFiles},
	{"data-directories", (*trial).explainedByDataDirectories},
	{"anonymous-volumes", (*trial).explainedByAnonymousVolumes},
	{"completed-jobs", func(_ *trial, d difference) bool {
		return d.aspect == "starts" && d.service.job && d.step == "edit" && d.got == "0"
	}},
}

// decisionFor returns the ID of the decision that explains d, or "".
func (t *trial) decisionFor(d difference) string {
	for _, decision := range decisions {
		if d.way != reference && decision.applies(t, d) {
			return decision.id
		}
	}
	return ""
}

func (t *trial) explainedByConfigFiles(d difference) bool {
	if t.replacedForEdit(d, configFile) {
		return true
	}
	if d.mount().kind != configFile {
		return false
	}
	switch d.aspect {
	case "mode":
		return oneOf(d.got, "0444", "0440")
	case "owner":
		return oneOf(d.got, "0:0", "1000:50")
	case "writable", "executable":
		return d.got == "false"
	}
	return d.aspect == "content" && oneOf("unreadable", d.want, d.got)
}

func (t *trial) explainedByGitFiles(d difference) bool {
	if d.way != throughGit {
		return false
	}
	if t.replacedForEdit(d, bindDirectory, bindFile) {
		return true
	}
	m := d.mount()
	if !oneOf(m.kind, bindDirectory, bindFile) {
		return false
	}
	source := m.sourceOf(d.subject)
	if d.lacksWrites() || d.aspect == "file" && d.got == absent && !t.inGit(source) {
		return true // an empty directory, a mount point, or what another container wrote
	}
	if t.followsFromWritability(d) {
		return true
	}
	f, known := t.files[source]
	mode := os.FileMode(0o644)
	if f.mode&0o100 != 0 {
		mode = 0o755
	}
	if !known || f.mode.Perm() == mode && f.owner == 0 {
		return false
	}
	switch d.aspect {
	case "mode":
		return d.got == fmt.Sprintf("%04o", uint32(mode))
	case "owner":
		return d.got == "0:0"
	case "writable":
		return !m.readOnly
	}
	return d.aspect == "content" && d.want == "unreadable"
}

func (t *trial) explainedByDataDirectories(d difference) bool {
	m := d.mount()
	if d.way != throughGit || m.kind != dataDirectory {
		return false
	}
	if d.aspect != "file" {
		return oneOf(d.aspect, "mode", "owner", "writable") && (d.subject == m.target || t.seeded(m, d.subject))
	}
	return path.Base(d.subject) == ".gitkeep" && d.got == absent || d.want == absent && t.seeded(m, d.subject) || t.followsFromWritability(d)
}

func (t *trial) explainedByAnonymousVolumes(d difference) bool {
	m := d.mount()
	if m.kind == anonymousVolume && path.Base(m.target) == "node_modules" && d.service.keys["build"] != nil {
		return d.step == "edit" && d.lacksWrites()
	}
	if m.kind == imageVolume {
		m = d.service.covering(path.Dir(m.target))
	}
	if m.kind != namedVolume && (m.kind != dataDirectory || d.way != throughGit) {
		return false
	}
	// Some service's image declares this part of the volume as a VOLUME.
	for _, s := range t.services {
		for _, inner := range s.mounts {
			if parent := s.covering(path.Dir(inner.target)); inner.kind == imageVolume && parent.source == m.source &&
				within(m.sourceOf(d.subject), parent.sourceOf(inner.target)) {
				return true
			}
		}
	}
	return false
}

// seeded reports whether the image has a file at that place, below any target of the mount's source.
func (t *trial) seeded(m mount, name string) bool {
	for _, s := range t.services {
		for _, other := range s.mounts {
			if _, found := imageFiles[other.target[1:]+strings.TrimPrefix(name, m.target)]; found && other.source == m.source {
				return true
			}
		}
	}
	return false
}

// followsFromMode reports whether access to a file differs, and so does its mode.
func (t *trial) followsFromMode(d difference) bool {
	access := d.aspect == "writable" || d.aspect == "content" && d.want == "unreadable"
	return access && slices.ContainsFunc(t.differences, func(other difference) bool {
		return other.way == d.way && other.service == d.service && other.aspect == "mode" && other.subject == d.subject
	})
}

// followsFromWritability reports whether a mark differs because only one side could write it.
func (t *trial) followsFromWritability(d difference) bool {
	m := d.mount()
	gained := d.isMark() && d.want == absent || d.aspect == "content" && strings.Contains(d.got, markPrefix)
	return (gained || d.lacksWrites()) && slices.ContainsFunc(t.differences, func(other difference) bool {
		o := other.mount()
		return other.way == d.way && other.aspect == "writable" && other.subject == o.target && (other.got == "true") == gained &&
			(o == m && other.service == d.service || m.source != "" && o.source == m.source)
	})
}

// isFileMountPoint reports whether the file was created to mount another one on it. Such a file is
// visible through a second mount of its directory.
func (t *trial) isFileMountPoint(d difference) bool {
	source := d.mount().sourceOf(d.subject)
	if _, written := t.files[source]; written {
		return false
	}
	return slices.ContainsFunc(t.services, func(s *service) bool {
		return slices.ContainsFunc(s.mounts, func(m mount) bool {
			parent := s.covering(path.Dir(m.target))
			return m.kind == bindFile && parent.source != "" && parent.sourceOf(m.target) == source
		})
	})
}

// inGit reports whether a path is a file of the project, or a directory with one.
func (t *trial) inGit(source string) bool {
	for _, files := range []map[string]file{t.files, t.edits} {
		for name, f := range files {
			if within(name, source) && !f.mode.IsDir() {
				return true
			}
		}
	}
	return false
}

// replacedForEdit reports whether gitswarm replaced a container because a file that it mounts changed.
func (t *trial) replacedForEdit(d difference, kinds ...mountKind) bool {
	replaced := d.aspect == "starts" && d.want == "0" || d.mount().kind == tmpfs && d.lacksWrites()
	return d.step == "edit" && replaced && t.mountsEdit(d.service, kinds)
}

// mountsEdit reports whether a service mounts an edited file, or restarts with a service that does.
func (t *trial) mountsEdit(s *service, kinds []mountKind) bool {
	for _, m := range s.mounts {
		for name := range t.edits {
			if oneOf(m.kind, kinds...) && (m.source == "." || within(name, m.source)) {
				return true
			}
		}
	}
	return slices.ContainsFunc(s.follows, func(other *service) bool { return t.mountsEdit(other, kinds) })
}

func (d difference) isFile() bool { return d.aspect == "file" || oneOf(d.aspect, fileAspects...) }

func (d difference) isMark() bool {
	return d.aspect == "file" && strings.HasPrefix(path.Base(d.subject), markPrefix)
}

// lacksWrites reports whether gitswarm lacks something that a container wrote.
func (d difference) lacksWrites() bool {
	return d.isMark() && d.got == absent || d.aspect == "content" && strings.Contains(d.want, markPrefix)
}

// mount returns the mount that holds the file, or the zero value if the difference is not about a file.
func (d difference) mount() mount {
	if !d.isFile() {
		return mount{}
	}
	return d.service.covering(d.subject)
}
