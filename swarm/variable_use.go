package swarm

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// VariableUse says which variables a revision's files refer to, whether they are set or not. It consists of
// short hashes, because the names may come from encrypted files and each revision in a record has a copy.
// The zero value stands for all variables, as with `env_file: .env` or a revision of an earlier release.
type VariableUse string

// maxVariableUse bounds the number of hashes in a VariableUse.
const maxVariableUse = 200

// NewVariableUse returns the use of the named variables alone.
func NewVariableUse(names []string) VariableUse {
	var hashes []string
	for _, name := range names {
		hashes = append(hashes, variableHash(name))
	}
	slices.Sort(hashes)
	if hashes = slices.Compact(hashes); len(hashes) > maxVariableUse {
		return ""
	}
	return VariableUse("[" + strings.Join(hashes, " ") + "]")
}

// MayInclude returns false only if a variable is certain to have no effect. The loader itself reads those
// that begin with COMPOSE_.
func (u VariableUse) MayInclude(name string) bool {
	return u == "" || strings.HasPrefix(name, "COMPOSE_") || strings.Contains(string(u), variableHash(name))
}

func variableHash(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:2])
}
