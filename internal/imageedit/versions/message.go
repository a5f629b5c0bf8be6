package versions

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Title returns the subject of an update's commit and the title of its pull request.
func Title(stack swarm.StackName, changes []swarm.ImageChange) string {
	if len(changes) != 1 {
		return fmt.Sprintf("%s: update %d images", stack, len(changes))
	}
	to := ParseReference(changes[0].To)
	if to.Tag == ParseReference(changes[0].From).Tag {
		to.Tag += fmt.Sprintf("@%.19s", to.Digest)
	}
	return fmt.Sprintf("%s: update %s to %s", stack, changes[0].Service, to.Tag)
}

// CommitMessage returns the message of an update's commit.
func CommitMessage(stack swarm.StackName, changes []swarm.ImageChange) string {
	var b strings.Builder
	b.WriteString(Title(stack, changes) + "\n\n")
	for _, c := range changes {
		fmt.Fprintf(&b, "%s: %s -> %s%s\n", c.Service, c.From, c.To, revertNote(c))
	}
	return b.String()
}

// Description returns the Markdown body of a pull request. The others argument names the services
// that share an edited line.
func Description(changes []swarm.ImageChange, others []string) string {
	var b strings.Builder
	b.WriteString("| Service | From | To |\n|---|---|---|\n")
	for _, c := range changes {
		fmt.Fprintf(&b, "| `%s` | `%s` | `%s`%s |\n", c.Service, c.From, c.To, revertNote(c))
	}
	if len(others) > 0 {
		fmt.Fprintf(&b, "\n**This also changes** `%s`.\n", strings.Join(others, "`, `"))
	}
	b.WriteString("\nMerge this pull request to deploy these versions, or close it to skip them. " +
		"gitswarm keeps it up to date until someone else pushes to its branch.\n")
	return b.String()
}

func revertNote(c swarm.ImageChange) string {
	if c.Revert {
		return " (reverts an update that was rolled back)"
	}
	return ""
}
