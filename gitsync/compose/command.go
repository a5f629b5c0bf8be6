package compose

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/shellwords"
)

// commandKeys are the keys of a service that are a list of words, or one text
// that is split into words.
var commandKeys = []string{"command", "entrypoint"}

// commandWords splits the texts of a merged service's commands. compose-go
// would do so too, but ends at the first & | ; < or >, without an error, and
// refuses parentheses.
func (l *loading) commandWords(name string, service map[string]any) {
	for _, key := range commandKeys {
		text, ok := service[key].(string)
		if !ok {
			continue
		}
		words, err := shellwords.Split(text)
		rule := "services." + name + "." + key
		if slices.Contains(words, "#") {
			l.warn(l.classes.at(rule), rule, name, "# does not start a comment inside a string, so it and the text after it are passed as arguments; remove that line")
		}
		if err != nil {
			l.refuse(l.classes.at(rule), rule, name, "%v", err)
			delete(service, key)
			continue
		}
		list := make([]any, len(words))
		for i, word := range words {
			list[i] = word
		}
		service[key] = list
	}
}
