package environment

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/swarm"
)

// A rewriter translates --env into a command's other flags and arguments.
type rewriter func(cmd *cobra.Command, name string, args []string) ([]string, error)

// AddFlags adds --env to each command below parent that takes a source, an environment or a stack,
// according to its flags and usage line. It can be called again after more commands were added.
func AddFlags(a *cli.App, parent *cobra.Command) {
	r := resolver{a}
	for _, cmd := range parent.Commands() {
		AddFlags(a, cmd)
		switch env := cmd.Flags().Lookup("env"); {
		case cmd.RunE == nil || cmd.DisableFlagParsing:
		case env != nil:
		case cmd.Flags().Lookup("var") != nil:
			r.shareFlag(cmd)
		case parent.Name() == "source" && strings.HasSuffix(cmd.Use, " SOURCE"):
			r.sourceArgument(cmd)
		case cmd.Flags().Lookup("source") != nil:
			addFlag(cmd, "select the source by the name of its environment", r.sourceFlag)
		case cmd.Flags().Lookup("environment") != nil:
			addFlag(cmd, cmd.Flag("environment").Usage, func(cmd *cobra.Command, name string, args []string) ([]string, error) {
				return args, cmd.Flags().Set("environment", strings.ToLower(name))
			})
			cmd.Flag("environment").Hidden = true
			cmd.MarkFlagsMutuallyExclusive("env", "environment")
		case slices.Contains([]string{"secret set", "secret rm", "network create", "network inspect", "network rm", "volume create"}, parent.Name()+" "+cmd.Name()):
			addFlag(cmd, "the environment that it belongs to (default: the cluster's first)", func(_ *cobra.Command, name string, args []string) ([]string, error) {
				for i := range args {
					args[i] = swarm.InEnvironment(args[i], strings.ToLower(name))
				}
				return args, nil
			})
		case isFilteredList(cmd):
			addFlag(cmd, "show only this environment", r.stackArguments)
		case strings.Contains(cmd.Use, "STACK"):
			addFlag(cmd, "look up the stack in this environment", r.stackArguments)
		}
	}
}

// isFilteredList reports whether the API can limit the command's output to an environment.
func isFilteredList(cmd *cobra.Command) bool {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	return slices.Contains([]string{"status", "ps", "stats", "events", "source ls", "preview ls", "stack ls", "var ls", "env ls", "kv ls"}, name)
}

// Flag is the value of --env. It rejects an empty name, so that an unset shell variable does not
// send a command to another environment.
type Flag string

// Set implements pflag.Value.
func (f *Flag) Set(name string) error {
	if name == "" {
		return errors.New("the environment's name is empty")
	}
	*f = Flag(name)
	return nil
}

func (f *Flag) String() string { return string(*f) }

// Type implements pflag.Value.
func (*Flag) Type() string { return "string" }

func addFlag(cmd *cobra.Command, usage string, rewrite rewriter) {
	var name Flag
	cmd.Flags().Var(&name, "env", usage)
	before(cmd, func(args []string) ([]string, error) {
		if name == "" {
			return args, nil
		}
		args, err := rewrite(cmd, string(name), args)
		if exitCode, _ := cmd.Flags().GetBool("exit-code"); err != nil && exitCode { // 1 means that a plan has changes
			err = &cli.ExitError{Code: 2, Err: err}
		}
		return args, err
	})
}

// before makes a command run with the arguments that prepare returns.
func before(cmd *cobra.Command, prepare func(args []string) ([]string, error)) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		args, err := prepare(slices.Clone(args))
		if err != nil {
			return err
		}
		return run(cmd, args)
	}
}

type resolver struct{ app *cli.App }

// sourceArgument lets --env replace the command's only argument.
func (r resolver) sourceArgument(cmd *cobra.Command) {
	validate := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case !cmd.Flags().Changed("env"):
			return validate(cmd, args)
		case len(args) > 0:
			return errors.New("--env replaces SOURCE; to change a source's environment, use `source set SOURCE --environment NAME`")
		}
		return nil
	}
	addFlag(cmd, "select the source by the name of its environment, instead of SOURCE",
		func(cmd *cobra.Command, name string, _ []string) ([]string, error) {
			e, err := Load(cmd.Context(), r.app, name)
			if err != nil {
				return nil, err
			}
			source, err := e.Source("")
			return []string{source.ID}, err
		})
}

// sourceFlag sets --source and translates --stack. An unknown stack is left as it is, because these
// commands also work on stacks that the cluster does not have yet.
func (r resolver) sourceFlag(cmd *cobra.Command, name string, args []string) ([]string, error) {
	e, err := Load(cmd.Context(), r.app, name)
	if err != nil {
		return nil, err
	}
	id := cmd.Flag("source").Value.String()
	translate := func(name string) string {
		stack, _ := e.Stack(name)
		id = cmp.Or(id, stack.Source)
		return cmp.Or(stack.Name, name)
	}
	if flag := cmd.Flag("stack"); flag != nil && flag.Changed {
		if list, ok := flag.Value.(listValue); ok {
			stacks := list.GetSlice()
			for i := range stacks {
				stacks[i] = translate(stacks[i])
			}
			err = list.Replace(stacks)
		} else {
			err = flag.Value.Set(translate(flag.Value.String()))
		}
	}
	for _, i := range stackPositions(cmd.Use, args) {
		args[i] = translate(args[i])
	}
	source, notFound := e.Source(id)
	return args, errors.Join(err, notFound, cmd.Flags().Set("source", source.ID))
}

// listValue is the value of a flag that can be repeated.
type listValue interface {
	GetSlice() []string
	Replace([]string) error
}

func (r resolver) stackArguments(cmd *cobra.Command, name string, args []string) ([]string, error) {
	positions := stackPositions(cmd.Use, args)
	if len(positions) == 0 {
		if !isFilteredList(cmd) {
			return nil, fmt.Errorf("--env needs a stack (usage: %s)", cmd.UseLine())
		}
		r.app.Environment = name
		return args, nil
	}
	e, err := Load(cmd.Context(), r.app, name)
	if err != nil {
		return nil, err
	}
	for _, i := range positions {
		if args[i], err = e.target(args[i]); err != nil {
			return nil, err
		}
	}
	return args, nil
}

// containerPath tells the argument of cp that is in a container from a local path, even C:\dir.
var containerPath = regexp.MustCompile(`^[a-z0-9][\w./-]+:`)

// stackPositions returns the indexes of the arguments that start with a stack, by a usage line.
func stackPositions(use string, args []string) (positions []int) {
	first, _, _ := strings.Cut(use, " | ")
	words := strings.Fields(first)[1:]
	all := strings.Fields(use)
	last := all[len(all)-1]
	repeated := strings.Contains(last, "STACK") && strings.Contains(last, "…")
	for i, arg := range args {
		isStack := repeated || i < len(words) && strings.Contains(words[i], "STACK")
		if strings.Contains(use, "SERVICE:") {
			isStack = containerPath.MatchString(arg)
		}
		if isStack {
			positions = append(positions, i)
		}
	}
	return positions
}

// variableOrEnvironment is the list of --var, shown in the help as a single name.
type variableOrEnvironment struct{ pflag.Value }

func (variableOrEnvironment) Type() string   { return "string" }
func (variableOrEnvironment) String() string { return "" }

// shareFlag handles exec, run and preview apply, whose --env NAME=VALUE is an alias of --var, as in Docker.
func (r resolver) shareFlag(cmd *cobra.Command) {
	flag := cmd.Flag("var")
	usage, rewrite := "look up the stack in this environment", r.stackArguments
	if cmd.Flags().Lookup("source") != nil {
		usage, rewrite = "select the source by the name of its environment", r.sourceFlag
	}
	cmd.Flags().Var(variableOrEnvironment{flag.Value}, "env", usage)
	before(cmd, func(args []string) ([]string, error) {
		args, err := parseFlagsAfterTarget(cmd, args)
		if err != nil {
			return nil, err
		}
		list := flag.Value.(listValue)
		values := list.GetSlice()
		at := slices.IndexFunc(values, namesEnvironment)
		if at < 0 {
			return args, r.checkVariableNames(cmd, values, args)
		}
		var name Flag
		if err := name.Set(values[at]); err != nil {
			return nil, err
		}
		args, err = rewrite(cmd, string(name), args)
		return args, errors.Join(err, list.Replace(slices.Delete(values, at, at+1)))
	})
}

// namesEnvironment accepts anything but an uppercase variable name, so that a typo is an error.
func namesEnvironment(value string) bool {
	return value == "" || !strings.Contains(value, "=") && value != strings.ToUpper(value)
}

// Selected reports whether the command's --env selects an environment, rather than only variables.
func Selected(cmd *cobra.Command) bool {
	if shared := cmd.Flags().Lookup("var"); shared != nil {
		return slices.ContainsFunc(shared.Value.(listValue).GetSlice(), namesEnvironment)
	}
	return cmd.Flags().Changed("env")
}

// checkVariableNames refuses --env STAGING, which selects an environment in all other commands, if it
// would run the command in another environment's stack.
func (r resolver) checkVariableNames(cmd *cobra.Command, values, args []string) error {
	for _, name := range values {
		if strings.Contains(name, "=") {
			continue
		}
		if selected, err := r.stackArguments(cmd, name, slices.Clone(args)); err == nil && !slices.Equal(selected, args) {
			return fmt.Errorf("--env %s can mean a variable or an environment; write --env %s for the environment, or -e %[1]s=VALUE",
				name, strings.ToLower(name))
		}
	}
	return nil
}

// parseFlagsAfterTarget parses the flags between the target and the command, which would otherwise be
// passed to the container. The arguments of run go to an entrypoint, whose own flags may look the same, so
// run does this only for --env and --entrypoint.
func parseFlagsAfterTarget(cmd *cobra.Command, args []string) ([]string, error) {
	if len(args) < 2 || args[1] == "--" || !strings.HasPrefix(args[1], "-") {
		return args, nil
	}
	flags, end := args[1:], slices.Index(args, "--")
	if end > 0 {
		flags = args[1:end]
	}
	isOurs := func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return name == "--env" || end > 0 && (name == "--entrypoint" || cmd.Name() == "exec")
	}
	if !slices.ContainsFunc(flags, isOurs) {
		if end > 0 {
			cmd.PrintErrf("warning: %s is passed to the container; put gitswarm's flags before %s\n", args[1], args[0])
		}
		return args, nil
	}
	if err := cmd.Flags().Parse(args[1:]); err != nil {
		return nil, fmt.Errorf("%w; put -- before the container's arguments", err)
	}
	return slices.Concat(args[:1], []string{"--"}, cmd.Flags().Args()), nil
}
