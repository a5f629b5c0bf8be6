package backuptarget

import (
	"fmt"
	"regexp"
	"strings"
)

const keyLength = 74 // of an age X25519 secret key

var (
	secretKeyPattern = regexp.MustCompile(`AGE-SECRET-KEY-1[0-9A-Z]*`)
	publicKeyPattern = regexp.MustCompile(`^age1[0-9a-z]+$`)
)

// FindKey returns the backup key in the text of the named file. It ignores comments and other text,
// so the file can be a note or the saved output of `backup-target add`. Errors never quote the text.
func FindKey(name, text string) (string, error) {
	key := ""
	missing := fmt.Errorf("%s has no backup key; pass --key-file with the line that starts with AGE-SECRET-KEY-1, which `gitswarm backup target add` printed", name)
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") {
			continue
		}
		if publicKeyPattern.MatchString(line) {
			missing = fmt.Errorf("%s:%d: this is a public key; use the secret key, which starts with AGE-SECRET-KEY-1", name, i+1)
		}
		for _, found := range secretKeyPattern.FindAllString(strings.ToUpper(line), -1) {
			switch {
			case len(found) != keyLength:
				return "", fmt.Errorf("%s:%d: the backup key has %d characters instead of %d; copy it again, on one line", name, i+1, len(found), keyLength)
			case key != "" && key != found:
				return "", fmt.Errorf("%s:%d: this is a second backup key; keep only the one for this target", name, i+1)
			}
			key = found
		}
	}
	if key == "" {
		return "", missing
	}
	return key, nil
}
