package compose

import (
	"fmt"
	"strings"
)

// shellVariable is set in the environment of every command that the test runs.
const shellVariable = "IN_SHELL=from-shell"

// dotEnv defines the variables that text uses. UNSET is never defined.
func (g *generator) dotEnv() {
	text := "WORD=value\nFIXED=value\nEMPTY=\nPHRASE=" + g.envValue() + "\n"
	if g.chance(30) {
		text += "BETA=from-dot-env\n"
	}
	g.files[".env"] = file{mode: 0o644, text: text}
}

// text returns a string with variables, whose operands nest up to the given depth.
func (g *generator) text(depth int) string {
	var b strings.Builder
	for range 1 + g.IntN(3) {
		switch n := g.IntN(10); {
		case n < 3:
			b.WriteString(pick(g, "a", "/path/", "two words", "k=v", ":", "-", "é", "http://host:80/"))
		case n < 4:
			b.WriteString(pick(g, "$$", "$$WORD", "$${WORD}"))
		case n < 5 || depth == 0:
			b.WriteString(pick(g, "${WORD}", "$WORD.", "${EMPTY}", "${WORD:?required}", "${EMPTY?required}"))
		case n < 6:
			b.WriteString("{" + g.text(depth-1) + "}")
		default:
			fmt.Fprintf(&b, "${%s%s%s}", pick(g, "WORD", "EMPTY", "UNSET"), pick(g, ":-", ":-", "-", ":+", "+"), g.text(depth-1))
		}
	}
	return b.String()
}

// envValue returns the right side of a line in an env file.
func (g *generator) envValue() string {
	text := g.text(1)
	return pick(g, text, text+" # comment", text+"#hash", `"`+text+`"`, `"`+text+`\n\"x\""`, "'"+text+"'", "\"first\nsecond\"", "")
}

func (g *generator) environment(s *service) {
	values := object{"SERVICE": s.name}
	list := []string{"SERVICE=" + s.name}
	set := func(name string, value any) {
		if values[name] = value; value != nil {
			name += fmt.Sprint("=", value)
		}
		list = append(list, name)
	}
	for _, name := range some(g, 50, "ALPHA", "BETA", "GAMMA", "WORD", "lower.case") {
		set(name, pick[any](g, g.text(2), g.text(2), g.text(3), "${PHRASE}", "", nil, pick[any](g, 8080, 1.5, true)))
	}
	if g.chance(10) {
		set("FROM_SHELL", "${IN_SHELL:-default}")
	}
	s.keys["environment"] = pick[any](g, values, list)

	for range pick(g, 0, 0, 1, 2) {
		name, text := g.unique("env/vars")+".env", ""
		for _, variable := range some(g, 60, "ALPHA", "GAMMA", "DELTA") {
			text += pick(g, "", "", "export ", "# comment\n\n") + variable + "=" + g.envValue() + "\n"
		}
		g.files[name] = file{mode: 0o644, text: text + "FILE=" + name + "\nFILE_COPY=${FILE}" + pick(g, "", "\n", "\r\n")}
		s.add("env_file", pick[any](g, name, "./"+name, object{"path": name}))
	}
	for _, entry := range some[any](g, 10, ".env", object{"path": "absent.env", "required": false}) {
		s.add("env_file", entry)
	}
}
