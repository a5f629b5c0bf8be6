package compose

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/swarm"
)

// SigningKeySecret names the external secret that signs the cluster's commits. No stack may use it.
const SigningKeySecret = "gitswarm-signing-key"

// wasEncrypted reports whether the named file was encrypted, which makes its content secret.
func wasEncrypted(from source, name string) bool {
	if tree, inProcess := from.(*files.Confined); inProcess {
		return tree.Encrypted[name]
	}
	parent, ok := from.(*remote)
	return ok && parent.secret[name]
}

// An envParser parses one format of env files.
type envParser func(name string, data []byte, outer, earlier interpolate.Lookup) (map[string]string, *located)

// parseEnvFile parses an env file in the default format.
func (l *loading) parseEnvFile(name string, data []byte, outer, earlier interpolate.Lookup) (map[string]string, *located) {
	return l.parseEnvFileWith(parseEnv, name, data, outer, earlier)
}

// parseEnvFileWith parses an env file. Errors about an encrypted file never quote its content.
// Otherwise, if a password contained a $, the text after it would be reported as a variable name.
func (l *loading) parseEnvFileWith(parse envParser, name string, data []byte, outer, earlier interpolate.Lookup) (map[string]string, *located) {
	data, problem := decode(name, data)
	if problem != nil {
		return nil, problem
	}
	quotesStored := false
	traced := func(lookup interpolate.Lookup) interpolate.Lookup {
		return func(key string) (string, bool) {
			value, set := lookup(key)
			if set && !l.isStoredDotEnv(name) {
				l.traceVariable(key)
			}
			quotesStored = l.noteReference(key, value) || quotesStored
			return value, set
		}
	}
	vars, problem := parse(name, data, traced(outer), traced(earlier))
	if problem != nil && problem.code == 0 && quotesStored { // as in ${UNSET:?$PASSWORD}
		problem.text = "cannot be parsed as KEY=VALUE lines, or requires a variable that is not set"
	}
	l.lintEnvFile(name, vars)
	if wasEncrypted(l.from, name) {
		for key, value := range vars {
			if l.secrets = append(l.secrets, value); strings.Trim(value, "=") == "" {
				l.secrets = append(l.secrets, key) // a Base64 password parses as a name with no value
			}
		}
		if problem != nil {
			problem.code = swarm.FindingUnsetVariable
			problem.text = "cannot be parsed as KEY=VALUE lines, or uses a variable that is not set; put values that contain $ in single quotes"
		}
	}
	return vars, problem
}

// maxSniffBytes is the size of the largest file that is read to check whether it is encrypted.
const maxSniffBytes = 2 << 20

// reportEncrypted adds a warning for each encrypted file when a project was loaded without a
// decryption key. It also downgrades errors to warnings if they may depend on an encrypted value,
// because the decrypted value may be valid.
func reportEncrypted(from *files.Confined, result rendered) rendered {
	if from.Opens() {
		return result
	}
	unknown := slices.Sorted(maps.Keys(from.Encrypted))
	checker := keys.Closed{Hidden: result.Hidden.has, Read: func(name string) (text []byte, hidden string) {
		if text, _ = from.Read(name, maxFileBytes); from.Encrypted[name] { // an unreadable file stays rejected
			hidden = sops.Placeholder
		}
		return text, hidden
	}}
	if len(unknown) > 0 {
		checker.Known = keys.Of(Table())
	}
	someOpaque := slices.ContainsFunc(unknown, func(name string) bool { return len(from.Outline(name, maxFileBytes)) == 0 })
	mayMend := func(f swarm.Finding) bool {
		if f.Code == swarm.FindingUnsetVariable && !from.Encrypted[f.File] { // SOPS leaves the names readable
			return result.Hidden.All || someOpaque && strings.HasSuffix(f.Rule, ".env_file") // that sees earlier env files
		}
		return checker.MayMend(f)
	}
	for i, found := range result.Findings {
		if len(unknown) > 0 && found.Class == swarm.Refused && mayMend(found) {
			found.Class = swarm.Warned
			found.Text += "; this may change once " + unknown[0] + " is decrypted"
			result.Findings[i] = found
		}
	}
	for _, name := range unknown {
		found := encryptedFinding(swarm.Finding{File: name}, name)
		if result.Stack.Name == "" && !result.refused() {
			found.Text += ", and the stack was not checked against policies"
		}
		result.Findings = append(result.Findings, found)
	}
	for _, key := range slices.Sorted(maps.Keys(result.Paths)) {
		name := result.Paths[key]
		if !from.Has(name) || from.Encrypted[name] {
			continue
		}
		_, err := from.Read(name, maxSniffBytes)
		if !from.Encrypted[name] {
			continue
		}
		found := encryptedFinding(result.user(key), name)
		if refused, ok := errors.AsType[*files.Refusal](cmp.Or(err, refuseEncryptedPage(from, key, name))); ok {
			found.Class, found.Code, found.Text = swarm.Refused, 0, refused.Text
		}
		result.Findings = append(result.Findings, found)
	}
	return result
}

func encryptedFinding(at swarm.Finding, name string) swarm.Finding {
	at.Class, at.Code = swarm.Warned, swarm.FindingNotDecrypted
	at.Text = name + " is encrypted; the cluster decrypts it, so its content was not validated"
	return at
}
