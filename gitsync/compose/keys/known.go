package keys

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/swarm"
)

// Known describes one entry in the table of Compose keys. Known values form a tree with the same
// structure as a Compose file.
type Known struct {
	Below map[string]*Known // child keys; "*" matches any key
	Rows  []Row             // rows for specific values come first
	Free  bool              // children are not validated
}

// Of builds the key tree from a table.
func Of(table []Row) *Known {
	root := &Known{Below: map[string]*Known{}}
	for _, row := range table {
		at := root
		for _, part := range Parts(row.Key) {
			if part == "**" {
				at.Free = true
				break
			}
			next := at.Below[part]
			if next == nil {
				next = &Known{Below: map[string]*Known{}}
				at.Below[part] = next
			}
			at = next
		}
		at.Rows = append(at.Rows, row)
		slices.SortStableFunc(at.Rows, func(a, b Row) int { return len(b.Value) - len(a.Value) })
	}
	addPreStartKeys(root)
	return root
}

// Parts splits a key path from the table at its dots. It drops "[]", so list items have the same
// path as their list.
func Parts(key string) []string {
	name, quoted, found := strings.Cut(key, `."`)
	parts := strings.Split(strings.ReplaceAll(name, "[]", ""), ".")
	if found {
		parts = append(parts, strings.TrimSuffix(quoted, `"`))
	}
	return parts
}

// Key returns the child of r with the given name, or nil if the key is unknown.
func (r *Known) Key(name string) *Known {
	if next := r.Below[name]; next != nil {
		return next
	}
	return r.Below["*"]
}

// Extension reports whether a child key of r is a user-defined extension field (x-*). It returns
// false for x-gitswarm, and for resource names that happen to start with "x-".
func (r *Known) Extension(key string) bool {
	return strings.HasPrefix(key, "x-") && key != "x-gitswarm" && r.Key(key) == nil
}

// NearMiss reports whether an extension field's name is probably a misspelling of x-gitswarm. A name
// such as x-gitswarm-db, which holds an anchor, is not.
func NearMiss(key string) bool {
	if len(key) > 64 || strings.HasPrefix(key, "x-gitswarm-") && key != "x-gitswarm-" {
		return false
	}
	name, _, _ := strings.Cut(strings.ToLower(key), ".") // as in x-gitswarm.http
	return editdistance.Between(strings.NewReplacer("-", "", "_", "", " ", "").Replace(name), "xgitswarm") <= 2
}

// Class returns the table row that applies when this key has the given value.
func (r *Known) Class(value string) Row {
	value = strings.ToLower(value)
	canonical := value
	if on, ok := boolean.Parse(value); ok {
		canonical = strconv.FormatBool(on)
	}
	for _, row := range r.Rows {
		prefix, wildcard := strings.CutSuffix(row.Value, "*")
		if row.Value == "" || value == row.Value || canonical == row.Value || wildcard && strings.HasPrefix(value, prefix) {
			return row
		}
	}
	return Row{Class: swarm.Honoured}
}

// Misread explains why a value of this key would silently be loaded as 0. It returns "" if the
// value loads correctly. The problem affects unquoted values that YAML parses as a date or as a
// fractional number of bytes.
func (r *Known) Misread(value *yaml.Node) string {
	switch {
	case value.Tag == "!!timestamp":
		return "is parsed as a date by YAML; put it in quotes"
	case value.Tag == "!!float" && slices.ContainsFunc(r.Rows, Row.isMemory):
		return "is not a valid memory size; add a unit, as in 512m or 2.5g"
	}
	return ""
}

func (r Row) isMemory() bool {
	switch key := r.Key[strings.LastIndexByte(r.Key, '.')+1:]; key {
	case "mem_limit", "mem_reservation", "memswap_limit", "shm_size", "memory":
		return true
	default:
		return strings.HasSuffix(r.Key, "tmpfs.size")
	}
}

// Unknown returns the error message for an unknown child key of r, suggesting the closest known key
// if there is one.
func (r *Known) Unknown(key string) string {
	if len(r.Below) == 0 {
		return "unknown key; no keys are allowed here"
	}
	best, bestDistance := "", 1+max(1, len(key)/3)
	for _, known := range r.childKeys() {
		if len(key) > 64 { // too long to be a typo
			break
		}
		if d := editdistance.Between(strings.ReplaceAll(key, "-", "_"), known); d < bestDistance {
			best, bestDistance = known, d
		}
	}
	if best == "" {
		return "unknown key; check its spelling and indentation, or use the prefix x- for an extension field"
	}
	return fmt.Sprintf("unknown key; did you mean %s?", best)
}

func (r *Known) childKeys() []string {
	var keys []string
	for key := range r.Below {
		if key != "*" {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
