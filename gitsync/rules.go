package gitsync

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/gitswarm/gitswarm/policy/rulefile"
)

// FindRules parses the policy rules in a tree. It returns an empty set if there are none, and a
// *ListingError if they are invalid.
func FindRules(tree Files) (*rulefile.Set, error) {
	entries, err := tree.entries(rulefile.Folder)
	if errors.Is(err, fs.ErrNotExist) {
		return &rulefile.Set{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read rules: %w", err)
	}
	var files []rulefile.File
	for _, entry := range entries {
		name := path.Join(rulefile.Folder, entry.Name)
		if !isYAML(entry.Name) {
			continue
		}
		if len(files) == rulefile.MaxFiles {
			return nil, refusal(name, 1, fmt.Sprintf("more than %d rule files: combine some of them", rulefile.MaxFiles))
		}
		data, err := readOwn(tree, name, rulefile.MaxBytes)
		if errors.Is(err, ErrTooLarge) {
			return nil, refusal(name, 1, fmt.Sprintf("the file is larger than %d KiB: split it", rulefile.MaxBytes>>10))
		}
		if err != nil {
			return nil, fmt.Errorf("read rules: %w", err)
		}
		files = append(files, rulefile.File{Name: name, Data: data})
	}
	set, findings := rulefile.Read(files)
	if len(findings) > 0 {
		return nil, &ListingError{Findings: findings}
	}
	return set, nil
}
