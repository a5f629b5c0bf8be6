package editdistance

import (
	"slices"
	"strings"
)

// Nearest returns the candidates that are most similar to name, sorted, or none if all are too different
// to be what was meant. It ignores case.
func Nearest(name string, candidates []string) (nearest []string) {
	best := maxTypos + 1
	for _, candidate := range candidates {
		switch d := typos(strings.ToLower(name), strings.ToLower(candidate)); {
		case d < best:
			best, nearest = d, []string{candidate}
		case d == best && d <= maxTypos:
			nearest = append(nearest, candidate)
		}
	}
	slices.Sort(nearest)
	return slices.Compact(nearest)
}

const maxTypos = 3

// typos counts the mistakes in name. The result exceeds maxTypos if they are too many for its length.
// Paths are compared by element, so that a long stack name does not make all its services look alike.
func typos(name, candidate string) int {
	if parent, rest, ok := strings.Cut(name, "/"); ok {
		if otherParent, otherRest, ok := strings.Cut(candidate, "/"); ok {
			return typos(parent, otherParent) + typos(rest, otherRest)
		}
	}
	for i := 1; i < len(name) && len(name) == len(candidate) && name != candidate; i++ {
		if name[:i-1]+name[i:i+1]+name[i-1:i]+name[i+1:] == candidate {
			return 1
		}
	}
	if d := Between(name, candidate); d <= min(2, (len(name)+2)/4) {
		return d
	}
	if len(name) >= 3 && strings.Contains(candidate, name) && !strings.Contains(candidate, "/") {
		return maxTypos
	}
	return maxTypos + 1
}
