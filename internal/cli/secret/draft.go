package secret

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
)

// These lines enclose a draft and its file if both have changed.
const (
	conflictStart = "<<<<<<< your draft"
	conflictEnd   = ">>>>>>> the current file"
)

// openDraft returns the file that holds the changes of a failed edit, and the content to edit now.
// Drafts are stored outside the repository, so that they are not committed by accident.
func openDraft(file secretFile, current []byte, resume bool) (draft secretFile, content []byte, err error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return draft, nil, err
	}
	path, err := filepath.Abs(file.target)
	if err != nil {
		return draft, nil, err
	}
	draft, err = readSecretFile(filepath.Join(dir, "gitswarm", "drafts", fmt.Sprintf("%.8x.age", sha256.Sum256([]byte(path)))))
	switch {
	case err != nil || !draft.exists && !resume:
		return draft, current, err
	case !draft.exists:
		return draft, nil, fmt.Errorf("%s has no draft; omit --recover", file.name)
	case !resume:
		return draft, nil, fmt.Errorf("an earlier edit of %s was not saved; continue it with --recover, or delete %s", file.name, draft.name)
	}
	doc, err := draft.open()
	if err != nil {
		return draft, nil, err
	}
	base, content, _ := bytes.Cut(doc.Plaintext, []byte("\n"))
	if string(base) != digest(current) {
		content = fmt.Appendf(nil, "%s\n%s\n=======\n%s\n%s\n", conflictStart,
			bytes.TrimSuffix(content, []byte("\n")), bytes.TrimSuffix(current, []byte("\n")), conflictEnd)
	}
	return draft, content, nil
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func hasConflict(content []byte) bool {
	return bytes.Contains(content, []byte(conflictStart)) || bytes.Contains(content, []byte(conflictEnd))
}

// saveDraft encrypts content for the user alone. Its first line is the digest of base, the content
// from which the edit started.
func saveDraft(a *cli.App, draft secretFile, base, content []byte) error {
	keys, err := ensurePersonalKeys(a)
	if err != nil {
		return err
	}
	doc, err := sops.New(draft.name, sops.Options{Recipients: []string{keys[0].Recipient()}})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(draft.target), 0o700); err != nil {
		return err
	}
	return draft.save(io.Discard, doc, append([]byte(digest(base)+"\n"), content...))
}
