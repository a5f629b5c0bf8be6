// Package generate defines the declaration of a generated variable and draws its value. It does not
// decide when a value is needed, and stores nothing.
package generate

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"
)

// The limits and defaults of a declaration. Shorter values could not be redacted reliably.
const (
	MinLength       = 8
	MaxLength       = 1024
	DefaultLength   = 32
	DefaultAlphabet = "alphanumeric"
	MaxVariables    = 100 // per stack
)

const digits, lower, upper = "0123456789", "abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

// alphabets lists the character classes of each alphabet. None has a character that needs quoting in
// a URL, a shell or SQL.
var alphabets = map[string][]string{
	"alphanumeric": {digits, lower, upper},
	"lowercase":    {digits, lower},
	"hex":          {digits + "abcdef"},
	"digits":       {digits},
}

// A Declaration is one entry of x-gitswarm.generate.
type Declaration struct {
	Name     string `cbor:"1,keyasint,omitempty"`
	Length   int    `cbor:"2,keyasint,omitempty"`
	Alphabet string `cbor:"3,keyasint,omitempty"`
	Shared   bool   `cbor:"4,keyasint,omitempty"` // with the other stacks of the environment or preview

	// Needed means that a service uses the variable, and that the user has not set it.
	Needed bool `cbor:"5,keyasint,omitempty"`
}

// Key returns the path of the declaration in a Compose file.
func (d Declaration) Key() string { return "x-gitswarm.generate." + d.Name }

// Draw returns a new value. It has a character of each class of the alphabet, because some password
// policies, such as that of SQL Server, require that.
func (d Declaration) Draw(random io.Reader) (string, error) {
	classes, known := alphabets[d.Alphabet]
	if !known || d.Length < MinLength || d.Length > MaxLength {
		return "", fmt.Errorf("generate %s: invalid length or alphabet", d.Name)
	}
	alphabet, value := strings.Join(classes, ""), make([]byte, d.Length)
	lacks := func(class string) bool { return !strings.ContainsAny(string(value), class) }
	for slices.ContainsFunc(classes, lacks) {
		for i := range value {
			n, err := rand.Int(random, big.NewInt(int64(len(alphabet))))
			if err != nil {
				return "", fmt.Errorf("generate %s: %w", d.Name, err)
			}
			value[i] = alphabet[n.Int64()]
		}
	}
	return string(value), nil
}

// Placeholder stands for a value that does not exist yet, in files that are loaded but not deployed.
func Placeholder(name string) string {
	sum := sha256.Sum256([]byte("placeholder for " + name))
	return hex.EncodeToString(sum[:DefaultLength/2])
}
