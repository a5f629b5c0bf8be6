package root

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/internal/util/prose"
)

// synonyms are the verbs of other tools.
var synonyms = map[string]string{
	"list": "ls", "remove": "rm", "delete": "rm", "describe": "inspect", "show": "inspect", "view": "inspect",
	"create": "add", "add": "create", "update": "set",
}

// suggestCommand asks about the commands that a word may mean. Unlike Cobra, it also looks below the
// children of parent, where moved commands are.
func suggestCommand(parent *cobra.Command, word string) string {
	paths := map[string][]string{} // by name, at the least depth that has it
	for level := []*cobra.Command{parent}; len(level) > 0; {
		var next []*cobra.Command
		above := maps.Clone(paths)
		for _, cmd := range level {
			for _, child := range cmd.Commands() {
				if name := child.Name(); child.IsAvailableCommand() && above[name] == nil {
					paths[name], next = append(paths[name], "`"+child.CommandPath()+"`"), append(next, child)
				}
			}
		}
		level = next
	}
	found := paths[synonyms[word]]
	for _, name := range editdistance.Nearest(word, slices.Collect(maps.Keys(paths))) {
		found = append(found, paths[name]...)
	}
	return prose.DidYouMean(found)
}

func unknownCommand(parent *cobra.Command, word string) error {
	remedy := "see `gitswarm help --all`"
	if parent.HasParent() {
		remedy = "available commands: " + subcommands(parent)
	}
	return fmt.Errorf("unknown command %q for %q (%s)", word, parent.CommandPath(), cmp.Or(suggestCommand(parent, word), remedy))
}

// flagError adds the nearest flags, or a pointer to the help, to an error in the flags.
func flagError(cmd *cobra.Command, err error) error {
	var near []string
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		var names []string
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if !flag.Hidden {
				names = append(names, flag.Name)
			}
		})
		for _, name := range editdistance.Nearest(unknown.GetSpecifiedName(), names) {
			near = append(near, "--"+name)
		}
	}
	return fmt.Errorf("%w (%s)", err, cmp.Or(prose.DidYouMean(near), "see `"+cmd.CommandPath()+" --help`"))
}
