// Package prose formats counts and lists of names for messages. It does not sort or quote them.
package prose

import (
	"fmt"
	"strings"
)

// Plural returns a count with its noun: "1 node", "2 nodes".
func Plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Join is strings.Join for any type of name.
func Join[S ~string](names []S, separator string) string {
	texts := make([]string, len(names))
	for i, name := range names {
		texts[i] = string(name)
	}
	return strings.Join(texts, separator)
}

// List joins up to limit names and counts the rest: "a, b and 3 more".
func List[S ~string](names []S, limit int) string { return list(names, limit, " and") }

// CommaList is like List, without the conjunction: "a, b, 3 more".
func CommaList[S ~string](names []S, limit int) string { return list(names, limit, ",") }

func list[S ~string](names []S, limit int, separator string) string {
	if more := len(names) - limit; more > 0 {
		return fmt.Sprintf("%s%s %d more", Join(names[:limit], ", "), separator, more)
	}
	return Join(names, ", ")
}

// DidYouMean asks about the first few names: "did you mean a, b or c?". It returns "" if there are none.
func DidYouMean(names []string) string {
	const limit = 4
	switch last := min(len(names), limit) - 1; last {
	case -1:
		return ""
	case 0:
		return "did you mean " + names[0] + "?"
	default:
		return "did you mean " + Join(names[:last], ", ") + " or " + names[last] + "?"
	}
}
