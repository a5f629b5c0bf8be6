package previews

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxName      = 40 // length of a preview name
	maxStackName = 63
)

// CheckName returns an error if name is not a valid preview name.
func CheckName(name string) error {
	badEdge := name == "" || name[0] == '-' || name[len(name)-1] == '-'
	if badEdge || len(name) > maxName || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return fmt.Errorf("invalid preview name %.80q; use at most %d lowercase letters, digits and '-', as in pr-42", name, maxName)
	}
	return nil
}

// StackName returns the name that a stack has in a preview, such as "pr-42-shop". It returns an
// error if that name cannot be used. The record argument is the existing stack with that name, if
// any.
func StackName(preview string, source swarm.SourceID, stack swarm.StackName, record swarm.StackRecord, grants []swarm.Grant) (swarm.StackName, error) {
	name := swarm.StackName(preview + "-" + string(stack))
	owner := record.Preview
	switch {
	case len(name) > maxStackName:
		return "", fmt.Errorf("stack %s would be named %s, which is longer than %d characters; choose a shorter preview name", stack, name, maxStackName)
	case record.Name != "" && owner == nil:
		return "", fmt.Errorf("stack %s would be named %s, which already exists and is not a preview; choose another preview name", stack, name)
	case record.Name != "" && (owner.Name != preview || owner.Source != source):
		return "", fmt.Errorf("stack %s would be named %s, which belongs to preview %s of source %s; choose another preview name", stack, name, owner.Name, owner.Source)
	case slices.ContainsFunc(grants, func(g swarm.Grant) bool { return g.Stack == name }):
		return "", fmt.Errorf("stack %s would be named %s, which has a grant (see `gitswarm policy ls`); choose another preview name", stack, name)
	}
	return name, nil
}

// A Group is a preview and its stacks.
type Group struct {
	swarm.Preview                     // taken from the stack that expires last
	Stacks        []swarm.StackRecord // sorted by name
}

// All groups preview stacks by preview, sorted by source and name. Stacks that are being removed
// are skipped.
func All(stacks []swarm.StackRecord) []Group {
	var all []Group
	for _, record := range stacks {
		if record.Preview == nil || record.Removing {
			continue
		}
		i := slices.IndexFunc(all, func(p Group) bool { return p.Name == record.Preview.Name && p.Source == record.Preview.Source })
		if i < 0 {
			all, i = append(all, Group{Preview: *record.Preview}), len(all)
		}
		if record.Preview.Until.After(all[i].Until) {
			all[i].Preview = *record.Preview
		}
		all[i].Stacks = append(all[i].Stacks, record)
	}
	slices.SortFunc(all, func(a, b Group) int { return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Name, b.Name)) })
	return all
}

// CheckQuota returns an error if the source has reached its limit of previews. The named preview is
// not counted, so an existing preview can always be updated. Idle previews use no memory or CPU, and are
// not counted either, nor are rehearsals.
func CheckQuota(all []Group, source swarm.SourceID, name string, limit int) error {
	var others []string
	for _, p := range all {
		if p.Source == source && p.Name == name {
			return nil
		}
		if p.Source == source && p.Rehearses == "" && !slices.ContainsFunc(p.Stacks, swarm.StackRecord.IsIdle) {
			others = append(others, p.Name)
		}
	}
	if len(others) < limit {
		return nil
	}
	return fmt.Errorf("source %s has %d running previews and the limit is %d (`previews.max` in gitswarm.yaml); remove one: gitswarm preview rm %s", source, len(others), limit, others[0])
}

// Expired returns the preview stacks whose TTL has expired.
func Expired(stacks []swarm.StackRecord, now time.Time) []swarm.StackRecord {
	return slices.DeleteFunc(slices.Clone(stacks), func(record swarm.StackRecord) bool {
		return record.Preview == nil || record.Removing || now.Before(record.Preview.Until)
	})
}
