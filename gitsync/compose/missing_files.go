package compose

import (
	"path"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
)

// A file that a stack names but git lacks was often left out because it is secret. Advice about such a
// file must never lead to a commit of its plaintext.

const addAdvice = "add it (encrypt anything secret first, with `gitswarm secret encrypt`)"

// encryptAdvice says how to get a secret file into git.
func encryptAdvice(name string) string {
	return "encrypt it with `gitswarm secret encrypt " + shellwords.Quote(name) + "` and commit the result"
}

// missingFileAdvice says how to get a file into git that may or may not be secret.
func missingFileAdvice(name string) string {
	if envfile.SensitiveFile(name) {
		return encryptAdvice(name)
	}
	return addAdvice
}

// missingContentAdvice is the advice for the file of a secret, config or error page.
func missingContentAdvice(rule, name string) string {
	switch section, _, _ := strings.Cut(rule, "."); section {
	case "secrets":
		return encryptAdvice(name)
	case "configs":
		return missingFileAdvice(name)
	}
	return "add it, or correct the path"
}

// missingMountAdvice is the advice for the source of a bind mount, which may be a file or a directory.
// The target often says more about its content than the source does.
func missingMountAdvice(name, target string) string {
	secret := envfile.SensitiveFile(name) || envfile.SensitiveFile(target)
	switch {
	case !secret:
		return addAdvice
	case path.Ext(name) == "":
		return "encrypt its content with `gitswarm secret encrypt FILE` and commit the result"
	}
	return encryptAdvice(name)
}
