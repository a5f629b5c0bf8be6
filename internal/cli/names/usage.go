package names

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// A reference is a name on the command line.
type reference struct {
	kinds []kind // what it may name
	name  string
	set   func(name string) // replaces it
	flag  bool
}

var (
	slotSuffix    = lazyregexp.New(`\.\d+(\.\w+)?$`)     // of a replica or a task
	containerPath = lazyregexp.New(`^[a-z0-9][\w./-]+:`) // not a local path, even C:\dir
)

func withoutSlot(name string) string { return slotSuffix.ReplaceAllString(name, "") }

// references returns the names in a command's arguments and flags.
func references(cmd *cobra.Command, args []string) (refs []reference) {
	for i, arg := range args {
		word := placeholder(cmd.Use, i)
		name := arg
		if at := strings.IndexAny(word, ":="); at >= 0 {
			name, _, _ = strings.Cut(arg, word[at:at+1])
		}
		if strings.Contains(word, "STACK[/VOLUME") {
			name = strings.TrimSuffix(arg, "/")
		}
		if strings.Contains(word, "STACK/NAME") {
			name, _, _ = strings.Cut(arg, "/")
		}
		if !strings.Contains(word, "SERVICE:") || containerPath.MatchString(arg) {
			refs = append(refs, reference{kinds: kindsOf(cmd, word), name: name, set: func(to string) { args[i] = to + arg[len(name):] }})
		}
	}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		values, set := []string{flag.Value.String()}, func(to string) { _ = flag.Value.Set(to) } // any string is valid
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values, set = list.GetSlice(), func(string) {} // the API resolves these
		}
		for _, value := range values {
			kinds := flagKinds(cmd, flag)
			if slices.Equal(kinds, []kind{volume, stack}) && !strings.ContainsAny(value, "/_") { // it may also be an environment
				kinds = []kind{stack, volume}
			}
			refs = append(refs, reference{kinds: kinds, name: value, set: set, flag: true})
		}
	})
	return slices.DeleteFunc(refs, func(r reference) bool {
		return len(r.kinds) == 0 || r.name == "" || strings.ContainsAny(r.name, "=*") // a label or a pattern
	})
}

// placeholder returns the word of a usage line that describes an argument.
func placeholder(use string, index int) string {
	for i, word := range strings.Fields(strings.ReplaceAll(use, " | ", "|"))[1:] {
		if strings.HasPrefix(strings.TrimPrefix(word, "["), "-") {
			break
		}
		if i == index || strings.Contains(word, "…") {
			return word
		}
	}
	return ""
}

// nouns gives the kind of NAME in the subcommands of a command.
var nouns = map[string]kind{
	"preview": preview, "notify": receiver, "secret": secret, "user": user, "context": savedContext,
	"target": backupTarget, "backup-target": backupTarget,
}

// kindsOf returns what a placeholder may name.
func kindsOf(cmd *cobra.Command, placeholder string) (kinds []kind) {
	noun := cmd.Parent().Name()
	creates := cmd.Name() == "add" || noun == "secret" && cmd.Name() == "set"
	for word := range strings.SplitSeq(placeholder, "|") {
		switch word = strings.Trim(word, "[]…"); {
		case word == "STACK/VOLUME":
			kinds = append(kinds, volume)
		case word == "STACK[/VOLUME":
			kinds = append(kinds, volume, stack)
		case strings.HasPrefix(word, "STACK/SERVICE"), word == "FROM", word == "TO":
			kinds = append(kinds, service)
		case strings.HasPrefix(word, "STACK[/SERVICE"):
			kinds = append(kinds, stack, service)
		case strings.HasPrefix(word, "STACK"):
			kinds = append(kinds, stack)
		case word == "NODE", word == "NETWORK", word == "USER", word == "SOURCE" && noun == "source":
			kinds = append(kinds, kind(strings.ToLower(word)))
		case word == "TOKEN":
			kinds = append(kinds, user)
		case word == "NAME" && nouns[noun] != "" && !creates:
			kinds = append(kinds, nouns[noun])
		}
	}
	return kinds
}

// flagKinds returns what a flag may name, by its name or by the placeholder in its help text.
func flagKinds(cmd *cobra.Command, flag *pflag.Flag) []kind {
	switch flag.Name {
	case "stack", "node", "source":
		return []kind{kind(flag.Name)}
	case "without":
		return []kind{node}
	case "target":
		return []kind{backupTarget}
	}
	word, _ := pflag.UnquoteUsage(flag)
	return kindsOf(cmd, word)
}
