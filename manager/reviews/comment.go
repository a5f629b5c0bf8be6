package reviews

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxURLs       = 10
	maxReasonSize = 2000 // bytes

	// separator follows the plan. No text after it can contain it, because code blocks are indented.
	separator = "\n<!-- state -->\n"
)

// Text assembles a pull request comment. The environment name distinguishes comments from different
// clusters.
func Text(environment, plan, preview string) string {
	text := plan
	if environment != "" {
		text = "**" + environment + "**: " + text
	}
	return text + separator + preview
}

// Amended returns a comment with the text after its plan replaced. The plan is dropped if the comment has no
// separator, as those of earlier releases do not.
func Amended(comment, preview string) string {
	comment = strings.ReplaceAll(comment, "\r\n", "\n") + "\n" // forges trim it, and browsers edit with CRLF
	end := strings.LastIndex(comment, separator)
	if end < 0 {
		marker, _, _ := strings.Cut(comment, "\n")
		return marker + separator + preview
	}
	return comment[:end] + separator + preview
}

// Unreadable returns the text shown instead of a plan when the stacks cannot be listed from
// gitswarm.yaml.
func Unreadable(reason string) string {
	return "**This pull request cannot be deployed:**\n\n" + codeBlock(reason)
}

// previewText returns the part of the comment that describes the preview. It also describes a
// preview that CI started under the same name. The text never includes the password or container
// output, because anyone with read access to the repository can see the comment.
func (s State) previewText(p PullRequest, review swarm.Review, preview *Running) string {
	paragraphs := []string{strings.TrimSuffix(s.result(p, review).headline, "\n")}
	if preview != nil {
		paragraphs = append(paragraphs, preview.servingText(p.Commit), preview.urlList(), s.loginText(*preview))
	}
	if preview.hasCommit(p.Commit) {
		paragraphs = append(paragraphs, s.dataParagraphs(*preview)...)
	}
	if paragraphs = slices.DeleteFunc(paragraphs, func(text string) bool { return text == "" }); len(paragraphs) == 0 {
		return ""
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

// servingText names the commit behind the preview's URLs.
func (r Running) servingText(head string) string {
	state := r.state()
	serving := state.Serving.Commit()
	switch {
	case serving == "":
		return fmt.Sprintf("It does not serve `%s`.", short(head))
	case state.Cause == changelog.Down || state.Phase == previewenv.Stopped:
		return fmt.Sprintf("It was deployed from `%s`.", short(serving))
	case serving != head:
		return fmt.Sprintf("It serves `%s`, not the latest commit `%s`.", short(serving), short(head))
	}
	return fmt.Sprintf("It serves `%s`.", short(serving))
}

func (r Running) urlList() string {
	var lines []string
	for _, origin := range r.URLs[:min(len(r.URLs), maxURLs)] {
		lines = append(lines, "- "+r.linkTo(origin))
	}
	if len(r.URLs) > maxURLs {
		lines = append(lines, fmt.Sprintf("- %d more: `gitswarm preview ls`", len(r.URLs)-maxURLs))
	}
	return strings.Join(lines, "\n")
}

// linkTo returns a URL as Markdown that logs the visitor in, if there is a share link. Its path and query work at every
// URL of the preview. They are not sent in plaintext to a host that has HTTPS.
func (r Running) linkTo(origin string) string {
	link, err := url.Parse(r.Link)
	host, plain := strings.CutPrefix(origin, "http://")
	if r.Link == "" || err != nil || plain && slices.Contains(r.URLs, "https://"+host) {
		return origin
	}
	return "[" + origin + "](" + origin + link.RequestURI() + ")"
}

func (s State) loginText(preview Running) string {
	password := s.command("inspect", preview.Name) + " prints the password."
	switch {
	case !preview.Login || len(preview.URLs) == 0:
		return ""
	case preview.Link != "":
		return "These links log you in, so share them only with reviewers. " + password
	}
	return "It needs a login. " + s.command("share", preview.Name) + " creates a link for reviewers, and " + password
}

// codeBlock formats text as an indented Markdown code block, so that the forge does not interpret
// markup, mentions or links in it. Long text is truncated.
func codeBlock(text string) string {
	text = shorten.Bytes(text, maxReasonSize)
	text = strings.Map(func(r rune) rune {
		if r != '\n' && !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
	return "    " + strings.ReplaceAll(text, "\n", "\n    ") + "\n"
}
