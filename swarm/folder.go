package swarm

import (
	"path"
	"slices"
	"strings"
)

// Files that stand in a folder so that git has it. gitsync/compose/DESIGN.md lists them.
var (
	placeholders = []string{
		".gitkeep", ".keep", ".hgkeep", ".gitignore", ".dockerignore", ".stignore", ".gitattributes", ".editorconfig",
		".emptydir", ".empty", ".placeholder", ".nomedia", ".nobackup", "cachedir.tag", ".ds_store", "thumbs.db", "desktop.ini",
	}
	blankPlaceholders = []string{"readme", "placeholder", "keep", "gitkeep", "empty", "dummy"}

	// Texts for people, who read in the repository what the folder is for.
	notices       = []string{"license", "licence", "copying", "notice", "copyright", "placeholder", "gitkeep", "keep", "empty"}
	noticeEndings = []string{"", ".md", ".markdown", ".txt", ".text", ".rst", ".adoc"}
)

// Placeholder reports by a file's name whether it may stand in a folder only so
// that git has the folder; blank means that it does if nothing is in it.
func Placeholder(file string) (may, blank bool) {
	name := strings.ToLower(path.Base(file))
	stem, _, _ := strings.Cut(name, ".")
	notice := strings.HasPrefix(stem, "readme") || slices.Contains(notices, stem)
	switch {
	case slices.Contains(placeholders, name), notice && slices.Contains(noticeEndings, path.Ext(name)):
		return true, false
	case stem == "", slices.Contains(blankPlaceholders, stem):
		return true, true
	}
	return false, false
}
