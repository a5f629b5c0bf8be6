package manager

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

// A commit's stacks are accepted in one log entry, which is limited in size and holds only valid UTF-8. Messages and
// paths quote the repository, where neither holds. Without these limits, one stack could block all others.
const (
	maxStoredText     = 16 << 10  // bytes
	maxStoredFindings = 256 << 10 // bytes of one list
)

func storableText(text string) string {
	return shorten.Bytes(strings.ToValidUTF8(text, "\ufffd"), maxStoredText)
}

func storableFindings(all []swarm.Finding) (kept []swarm.Finding) {
	size := 0
	for i, f := range all {
		f.Rule, f.Service, f.File, f.Text = storableText(f.Rule), storableText(f.Service), storableText(f.File), storableText(f.Text)
		if size += len(f.Rule) + len(f.Service) + len(f.File) + len(f.Text); size > maxStoredFindings {
			return append(kept, swarm.Finding{Class: f.Class, Text: fmt.Sprintf("and %d more", len(all)-i)})
		}
		kept = append(kept, f)
	}
	return kept
}
