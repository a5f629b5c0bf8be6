package reviews

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxURLs       = 10
	maxReasonSize = 2000 // bytes
)

// Text assembles a pull request comment. The environment name distinguishes comments from different
// clusters.
func Text(environment, plan, preview string) string {
	text := plan
	if environment != "" {
		text = "**" + environment + "**: " + text
	}
	if preview != "" {
		text += "\n" + preview
	}
	return text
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
	command := fmt.Sprintf("`gitswarm preview apply --name %s --ref %s", PreviewName(p.Number), p.Commit)
	if s.Source != "" {
		command += " --source " + string(s.Source)
	}
	command += "`"
	switch {
	case preview != nil && preview.Commit == p.Commit:
		return preview.statusText(command)
	case !s.Preview, review.Refused == Unchanged:
		return ""
	case p.Fork:
		return "No preview was started because this pull request is not from a branch of this repository. To start one, review this commit and run " + command + ".\n"
	case review.Refused != "":
		return "**The preview could not start** and will be retried:\n\n" + codeBlock(review.Refused)
	}
	return "The preview has expired. To start it again, push a new commit or run " + command + ".\n"
}

func (r Running) statusText(command string) string {
	var text strings.Builder
	switch {
	case r.BuildFailed != "":
		return "**The preview's build failed.** Run `gitswarm logs --build " + string(r.BuildFailed) + "` for details.\n"
	case r.Building:
		return "The preview is being built.\n"
	case r.Healthy && r.Idle:
		text.WriteString("**The preview is idle.** It starts when you open it:")
	case r.Healthy:
		text.WriteString("**The preview is running.**")
	case r.Down:
		text.WriteString("**The preview failed.** Run `gitswarm preview ls` for details.")
	default:
		text.WriteString("The preview is starting.")
	}
	for i, url := range r.URLs {
		if i == maxURLs {
			fmt.Fprintf(&text, "\n- %d more: `gitswarm preview ls`", len(r.URLs)-i)
			break
		}
		text.WriteString("\n- " + url)
	}
	text.WriteString("\n")
	if r.Login && len(r.URLs) > 0 {
		text.WriteString("\nLog in as `preview`. Run " + command + " to print the password.\n")
	}
	return text.String()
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
