package gitsync

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
)

// refNames lists what a source's branch may mean, in the order in which it is
// looked for: a branch or a tag by its short name, any ref by its full one.
// Without a name it is the repository's HEAD.
func refNames(branch string) []plumbing.ReferenceName {
	switch {
	case branch == "":
		return []plumbing.ReferenceName{plumbing.HEAD}
	case strings.HasPrefix(branch, "refs/"):
		return []plumbing.ReferenceName{plumbing.ReferenceName(branch)}
	}
	return []plumbing.ReferenceName{plumbing.NewBranchReferenceName(branch), plumbing.NewTagReferenceName(branch)}
}

// shortRef is how a revision names the ref that it was read from: "main",
// "v1.2.3"; "HEAD" for a commit that is checked out without a branch.
func shortRef(name plumbing.ReferenceName) string {
	text := string(name)
	for _, prefix := range []string{"refs/heads/", "refs/tags/", "refs/"} {
		if short, found := strings.CutPrefix(text, prefix); found {
			return short
		}
	}
	return text
}

// advertised finds a ref among those that a server has, and the commit that it
// names, also by way of an annotated tag.
func advertised(adv *packp.AdvRefs, names []plumbing.ReferenceName) (plumbing.ReferenceName, plumbing.Hash, bool) {
	for _, name := range names {
		id, there := adv.References[string(name)]
		if commit, annotated := adv.Peeled[string(name)]; annotated {
			id = commit
		}
		if there && !id.IsZero() {
			return name, id, true
		}
	}
	return "", plumbing.ZeroHash, false
}

// advertisedTag returns the annotated tag that a source's branch names, or the zero hash.
func advertisedTag(adv *packp.AdvRefs, branch string) plumbing.Hash {
	name, _, _ := advertised(adv, refNames(branch))
	if _, annotated := adv.Peeled[string(name)]; !annotated {
		return plumbing.ZeroHash
	}
	return adv.References[string(name)]
}

// tag returns the annotated tag id, or nil if it is missing or does not lead to commit.
// A server's word on that is not enough: the tag's signature vouches for the commit.
func (o *objects) tag(id, commit plumbing.Hash) []byte {
	if id.IsZero() || id == commit {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if target, err := o.peel(id); err != nil || target != commit {
		return nil
	}
	tag, _ := o.load(plumbing.TagObject, id, maxCommit) // peel has just read it
	return tag
}

// tagChain returns an annotated tag and the tags that it leads to. The ID may be zero.
func (o *objects) tagChain(id plumbing.Hash) (tags []plumbing.Hash) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !id.IsZero() && len(tags) < maxTags {
		tag, err := o.load(plumbing.TagObject, id, maxCommit)
		if err != nil {
			break
		}
		line, _, _ := bytes.Cut(bytes.TrimPrefix(tag, []byte("object ")), []byte("\n"))
		tags, id = append(tags, id), plumbing.NewHash(string(line))
	}
	return tags
}

// asked is the object by which a server gives a commit. It need not give one that
// only an annotated tag leads to, but gives the tag, and the commit with it.
func asked(adv *packp.AdvRefs, commit plumbing.Hash) plumbing.Hash {
	for _, id := range adv.References {
		if id == commit {
			return commit
		}
	}
	for name, target := range adv.Peeled {
		if target == commit {
			return adv.References[name]
		}
	}
	return commit
}

// maxTags is how many tags may lead to one another.
const maxTags = 5

// peel follows annotated tags to the commit that they name. The caller holds mu.
func (o *objects) peel(id plumbing.Hash) (plumbing.Hash, error) {
	for range maxTags {
		tag, err := o.load(plumbing.TagObject, id, maxCommit)
		if errors.Is(err, plumbing.ErrObjectNotFound) {
			return id, nil // no tag: the commit, or nothing at all, which is told when it is read
		}
		if err != nil {
			return id, fmt.Errorf("read tag %s: %w: %s", id, err, o.remedy)
		}
		line, _, _ := bytes.Cut(tag, []byte("\n"))
		target, found := bytes.CutPrefix(line, []byte("object "))
		if !found || plumbing.ComputeHash(plumbing.TagObject, tag) != id {
			return id, fmt.Errorf("tag %s: %w: %s", id, errDamaged, o.remedy)
		}
		id = plumbing.NewHash(string(target))
	}
	return id, fmt.Errorf("tag %s: more than %d nested tags", id, maxTags)
}
