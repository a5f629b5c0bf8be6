package compose

import (
	"context"
	"errors"
	"maps"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/swarm"
)

// Redaction skips values that are short or that occur in the Compose file, and the author of a pull
// request can make a message quote any value, as with ${UNSET:?$VALUE}. Unreviewed files are therefore
// loaded a second time with different values, and only messages that are the same both times are shown.

const dependsOnStored = "this message is hidden because it depends on a stored variable; run `gitswarm validate --env-file FILE` to see it"

// loadGuarded is like load, but hides the messages of an unreviewed project that depend on secret values.
func (w *worker) loadGuarded(ctx context.Context, tree Tree, project Project) (Loaded, error) {
	loaded, err := w.load(ctx, tree, project)
	findings := findingsOf(loaded, err)
	if !project.Unreviewed || len(findings) == 0 || len(project.Stored)+len(project.Generated) == 0 {
		return loaded, err
	}
	project.Stored, project.Generated = maps.Clone(project.Stored), maps.Clone(project.Generated)
	for name, value := range project.Generated {
		project.Generated[name] = strings.Map(otherCharacter, value)
	}
	for name, stored := range project.Stored {
		if !stored.Public {
			project.Stored[name] = StoredVariable{Value: strings.Map(otherCharacter, stored.Value)}
		}
	}
	independent := map[swarm.Finding]bool{}
	for _, f := range findingsOf(w.load(ctx, tree, project)) {
		independent[f] = true
	}
	for i, f := range findings {
		if !independent[f] {
			findings[i].Text = dependsOnStored
		}
	}
	return loaded, err
}

// findingsOf returns the findings of a load, whether or not it was refused. They are not copied.
func findingsOf(loaded Loaded, err error) []swarm.Finding {
	if refused, ok := errors.AsType[*Error](err); ok {
		return refused.Findings
	}
	return loaded.Findings
}

// otherCharacter changes every letter and digit. It keeps punctuation, so that a value such as a URL
// usually stays valid.
func otherCharacter(c rune) rune {
	switch {
	case c == 'z', c == 'Z':
		return c - 25
	case c == '9':
		return '0'
	case c > unicode.MaxASCII:
		return 'x'
	case unicode.IsLetter(c), unicode.IsDigit(c):
		return c + 1
	}
	return c
}
