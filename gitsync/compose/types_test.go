package compose

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// goWords are in messages that were written for programmers.
var goWords = regexp.MustCompile(`interface ?\{|\bmap\[|float64|\bu?int(8|16|32|64)?\b|unconvertible|unmarshal|strconv|json: |\btypes\.|: yaml: |\bnil\b|panic|please report|0x[0-9a-f]{6}|decoding failed`)

// Values that are wrong for most keys.
var wrongValues = []string{`"abc"`, "-5", "[1, {a: b}]", "{a: {b: [c]}}", "true", "2024-01-01", ".inf", `""`}

var valuesPerKey = flag.Int("wrong-values", 2, "how many of the wrong values to try with each key; keys take turns")

func TestMessagesAboutWrongValuesAreForPeople(t *testing.T) {
	tree := memory{}
	var projects []Project
	var texts []string
	seen := map[string]bool{}
	for _, row := range Table() {
		if seen[row.Key] || strings.Contains(row.Key, `"`) {
			continue
		}
		seen[row.Key] = true
		for i := range min(*valuesPerKey, len(wrongValues)) {
			value := wrongValues[(len(seen)+3*i)%len(wrongValues)] // 3 and the length are coprime
			dir := fmt.Sprintf("p%d-%d", len(seen), i)
			text := nested(strings.Split(strings.TrimSuffix(row.Key, ".**"), "."), value)
			if !strings.HasPrefix(text, "{services: ") {
				text = strings.TrimSuffix(text, "}") + ", services: {web: {image: web}}}"
			}
			tree.add(dir+"/compose.yaml", []byte(text+"\n"))
			projects, texts = append(projects, Project{Dir: dir}), append(texts, text)
		}
	}
	for i, result := range LoadAll(t.Context(), Limits{}, tree, projects) {
		if result.Err == nil {
			continue
		}
		for line := range strings.SplitSeq(result.Err.Error(), "\n") {
			if goWords.MatchString(strings.ReplaceAll(line, "[0]", "")) {
				t.Errorf("%s\n%s", texts[i], line)
			}
		}
	}
}

// nested is a value below keys of the table: "services.*.ports[].target".
func nested(keys []string, value string) string {
	if len(keys) == 0 {
		return value
	}
	name, isList := strings.CutSuffix(keys[0], "[]")
	inner := nested(keys[1:], value)
	if isList {
		inner = "[" + inner + "]"
	}
	if name == "*" {
		name = "web"
	}
	return "{" + name + ": " + inner + "}"
}
