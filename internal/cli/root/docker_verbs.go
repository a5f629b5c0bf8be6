package root

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/manager/api/failure"
)

// A dockerVerb says what becomes of Docker commands that gitswarm does not have. Only read-only
// commands are run under their Docker name: the others differ in scope, so they get advice.
type dockerVerb struct {
	names  string // separated by commas
	run    string
	advice string
}

var dockerVerbs = []dockerVerb{
	{names: "ls,list,stack list,service ls,service list,compose ls", run: "stack ls"},
	{names: "stack services", run: "status"},
	{names: "stack ps,service ps,compose ps,container ls", run: "ps"},
	{names: "service logs,compose logs", run: "logs"},
	{names: "service inspect", run: "inspect"},
	{names: "diff", run: "plan"},
	{names: "images,images ls,images list,compose images", run: "image ls"},
	{names: "info,system info", run: "cluster inspect"},
	{names: "config ls", run: "secret ls"},

	{names: "deploy,stack deploy,stack up,create,service create",
		advice: "commit and push the Compose file, then run `gitswarm status --wait`; to run this directory without git, use `gitswarm up`"},
	{names: "update,service update",
		advice: "change the Compose file and push; `gitswarm release` commits a new image, and `gitswarm restart` replaces the containers"},
	{names: "rm,stack rm,stack remove,stack down,service rm,service remove",
		advice: "delete the stack or service in git and push; `gitswarm down` removes a stack that `gitswarm up` started"},
	{names: "service rollback", advice: "use `gitswarm rollback STACK`, which rolls back the whole stack"},
	{names: "config,stack config", advice: "check Compose files with `gitswarm validate .`, or see what runs with `gitswarm inspect STACK`"},
	{names: "build", advice: "images are built when you push or run `gitswarm up`; see the output with `gitswarm logs --build STACK`"},
	{names: "pull,image pull", advice: "use `gitswarm restart STACK --pull`"},
	{names: "push,load,image load", advice: "use `gitswarm image push`"},
	{names: "watch", advice: "use `gitswarm up --watch`"},
	{names: "wait", advice: "use `gitswarm status --wait`"},
	{names: "kill,pause", advice: "use `gitswarm stop STACK`"},
	{names: "unpause", advice: "use `gitswarm start STACK`"},
	{names: "top", advice: "use `gitswarm stats`, or `gitswarm exec STACK/SERVICE -- ps`"},
	{names: "attach", advice: "use `gitswarm logs -f STACK/SERVICE`, or `gitswarm exec STACK/SERVICE -- sh`"},
	{names: "port", advice: "use `gitswarm inspect STACK/SERVICE` for ports, and `gitswarm route ls` for domains"},
	{names: "login", advice: "use `gitswarm registry login`"},
	{names: "logout", advice: "use `gitswarm registry logout`"},
	{names: "prune", advice: "use `gitswarm image prune` or `gitswarm volume prune`"},
	{names: "secret create", advice: "use `gitswarm secret set NAME`, or `gitswarm secret encrypt FILE` for a file in git"},
	{names: "config create", advice: "use `gitswarm secret set --config NAME`"},
	{names: "config rm", advice: "use `gitswarm secret rm --config NAME`"},
	{names: "context create", advice: "use `gitswarm context add`"},
	{names: "node update", advice: "use `gitswarm node drain`, `gitswarm node activate` or `gitswarm node label`"},
	{names: "join-token", advice: "use `gitswarm node join-token worker` or `gitswarm node join-token manager`"},
	{names: "swarm update", advice: "use `gitswarm cluster set`"},
}

// dockerGroups are Docker's command groups whose subcommands are top-level commands here.
var dockerGroups = []string{"stack", "service", "compose", "container", "swarm", "system"}

// translateDockerVerb returns the arguments to execute, or an error that names the right command.
// It never changes a command that gitswarm has.
func translateDockerVerb(root *cobra.Command, args []string) ([]string, error) {
	start := 0
	for start < len(args) && strings.HasPrefix(args[start], "--") { // global flags
		if flag := root.PersistentFlags().Lookup(args[start][2:]); flag != nil && flag.NoOptDefVal == "" {
			start++
		}
		start++
	}
	if cmd, _, err := root.Find(args); start >= len(args) || err == nil && cmd.Runnable() {
		return args, nil
	}
	words := args[start:]
	verb, length := findDockerVerb(words)
	if length == 0 && slices.Contains(dockerGroups, words[0]) {
		verb, length = findGroupVerb(root, words[1:])
		if length == 0 && lookup(root, words[0]) != nil {
			return args, nil // its help lists the subcommands
		}
		length++
	}
	switch {
	case length == 0:
		return args, nil
	case verb.run != "":
		return slices.Concat(args[:start], strings.Fields(verb.run), words[length:]), nil
	}
	return nil, fmt.Errorf("unknown command %q: %s", strings.Join(words[:length], " "), verb.advice)
}

// findDockerVerb returns the longest verb that words start with, and its number of words.
func findDockerVerb(words []string) (dockerVerb, int) {
	for length := min(len(words), 2); length > 0; length-- {
		for _, verb := range dockerVerbs {
			if slices.Contains(strings.Split(verb.names, ","), strings.Join(words[:length], " ")) {
				return verb, length
			}
		}
	}
	return dockerVerb{}, 0
}

// findGroupVerb is findDockerVerb for the words after one of dockerGroups. It skips the group's
// flags, as in "compose -f FILE up".
func findGroupVerb(root *cobra.Command, words []string) (dockerVerb, int) {
	for i := range words {
		if verb, length := findDockerVerb(words[i : i+1]); verb.advice != "" {
			return verb, i + length
		}
		if cmd, _, err := root.Find(words[i : i+1]); err == nil && cmd.IsAvailableCommand() && cmd != root {
			return dockerVerb{advice: "use `" + root.Name() + " " + cmd.Use + "`"}, i + 1
		}
	}
	return dockerVerb{advice: "stacks and services have top-level commands, such as `gitswarm status` and `gitswarm logs`"}, 0
}

// acceptSeparateService lets read-only commands take "shop web" for "shop/web". If there is no such
// service, a command that takes several targets gets two stacks.
func acceptSeparateService(root *cobra.Command) {
	join := func(args []string) []string {
		if len(args) == 2 && !strings.Contains(args[0]+args[1], "/") {
			return []string{args[0] + "/" + args[1]}
		}
		return args
	}
	for _, cmd := range root.Commands() {
		if slices.Contains([]string{"logs", "ps", "stats", "inspect"}, cmd.Name()) {
			validate, run := cmd.Args, cmd.RunE
			cmd.Args = func(cmd *cobra.Command, args []string) error { return validate(cmd, join(args)) }
			cmd.RunE = func(cmd *cobra.Command, args []string) error {
				err := run(cmd, join(args))
				if isNotFound(err) && len(join(args)) < len(args) && validate(cmd, args) == nil {
					if asStacks := run(cmd, args); !isNotFound(asStacks) {
						return asStacks
					}
				}
				return err
			}
		}
	}
}

func isNotFound(err error) bool {
	failed, ok := errors.AsType[*failure.Failure](err)
	return ok && failed.Status == http.StatusNotFound
}
