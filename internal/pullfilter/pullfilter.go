// Package pullfilter decides which pull requests get an automatic preview. It parses and evaluates the
// conditions of pull_requests.filter in gitswarm.yaml, and does not know how a forge marks drafts or bots.
package pullfilter

import (
	"errors"
	"strings"
	"unicode"
)

const maxValue = 255 // bytes; no forge allows longer labels or user names

// A Condition is "draft", "bot", "label:NAME" or "author:NAME", which a leading "-" negates.
type Condition struct {
	negated     bool
	kind, value string
}

// Parse returns the condition that text describes.
func Parse(text string) (c Condition, err error) {
	text, c.negated = strings.CutPrefix(text, "-")
	kind, value, hasValue := strings.Cut(text, ":")
	c.kind, c.value = kind, strings.TrimSpace(value)
	switch {
	case (kind == "draft" || kind == "bot") && !hasValue:
	case kind != "label" && kind != "author" || c.value == "":
		return c, errors.New("use draft, bot, label:NAME or author:NAME, with a leading - to exclude, as in [-draft, label:preview]")
	case len(c.value) > maxValue || strings.ContainsFunc(c.value, unicode.IsControl):
		return c, errors.New("the name must be one line of at most 255 bytes")
	}
	return c, nil
}

// PullRequest has what conditions can test.
type PullRequest struct {
	Draft, Bot bool
	Author     string
	HasLabel   func(string) bool
}

// A Filter matches the pull requests that meet all of its conditions. A nil Filter matches all.
type Filter struct{ Conditions []Condition }

// Excludes returns why a pull request does not match, as a clause in Markdown, or "" if it does.
func (f *Filter) Excludes(p PullRequest) (reason string) {
	if f == nil {
		return ""
	}
	for _, c := range f.Conditions {
		switch holds, yes, no := c.test(p); {
		case holds && c.negated:
			return yes
		case !holds && !c.negated:
			return no
		}
	}
	return ""
}

// test reports whether the condition holds without its negation, and describes both cases.
func (c Condition) test(p PullRequest) (holds bool, yes, no string) {
	name := "`" + strings.ReplaceAll(c.value, "`", "'") + "`" // in a code span, it is neither markup nor a mention
	switch c.kind {
	case "draft":
		return p.Draft, "it is a draft", "it is not a draft"
	case "bot":
		return p.Bot, "a bot opened it", "no bot opened it"
	case "author":
		return strings.EqualFold(p.Author, c.value), "its author is " + name, "its author is not " + name
	}
	return p.HasLabel(c.value), "it has the label " + name, "it lacks the label " + name
}
