package root

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/control"
)

// Inside the directory of a project that `gitswarm up` runs, commands take a service without its stack,
// as Docker Compose's do. What names a stack keeps its meaning.

// A targetForm says where a command has its targets.
type targetForm struct {
	all      bool   // every argument is one; otherwise only the first
	before   string // the target ends at this separator, which must be present
	optional bool   // without arguments, the command applies to the project

	stackFirst bool // the command also takes STACK SERVICE
	service    bool // the target cannot be a stack
}

var targetForms = map[string]targetForm{
	"exec": {}, "run": {service: true}, "port-forward": {}, "ps": {}, "stats": {},
	"logs": {all: true, optional: true, stackFirst: true}, "inspect": {optional: true}, "stack history": {optional: true},
	"stop": {optional: true}, "start": {optional: true}, "rollback": {optional: true}, "retry": {optional: true},
	"restart": {all: true, optional: true}, "canary promote": {all: true, optional: true}, "promote": {all: true, optional: true},
	"scale": {all: true, before: "=", service: true}, "cp": {all: true, before: ":"},
}

// acceptProjectNames lets commands take "web" for "shop/web" in the directory of the project shop.
func acceptProjectNames(a *cli.App, root *cobra.Command) {
	for path, form := range targetForms {
		cmd := lookup(root, path)
		var qualified []string
		var missing error
		validate, run := cmd.Args, cmd.RunE
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			elsewhere := cmd.Flags().Changed("context") || environment.Selected(cmd)
			qualified = args
			var local control.LocalCluster
			if complete := len(args) == 0 && (!form.optional || validate(cmd, args) == nil); !complete && !elsewhere {
				qualified = form.qualify(args, func() control.LocalCluster {
					local = localCluster(cmd.Context(), a)
					return local
				})
			}
			if cmd.Name() == "run" && !elsewhere && len(args) > 0 && !strings.Contains(qualified[0], "/") {
				missing = missingService(local, args[0])
			}
			return validate(cmd, qualified)
		}
		cmd.RunE = func(cmd *cobra.Command, _ []string) error {
			if missing != nil {
				return missing
			}
			return run(cmd, qualified)
		}
	}
}

func missingService(local control.LocalCluster, name string) error {
	switch stack := projectHere(local, true); {
	case slices.Contains(local.Stacks, name):
		return nil // the daemon explains
	case stack != "":
		return fmt.Errorf("project %s runs no service %s; if the Compose file has it, run `gitswarm up %[2]s` first", stack, name)
	}
	return fmt.Errorf("%q is not a service; use STACK/SERVICE or, for a local project, run `gitswarm up` first", name)
}

// qualify adds the stack to the targets that lack one. It calls describe only if there may be any.
func (f targetForm) qualify(args []string, describe func() control.LocalCluster) []string {
	bare := map[int]string{} // service names, by argument
	for i, arg := range args {
		target, separated := arg, true
		if f.before != "" {
			target, _, separated = strings.Cut(arg, f.before)
		}
		if separated && (i == 0 || f.all) && !strings.Contains(target, "/") {
			bare[i] = target
		}
	}
	if len(bare) == 0 && len(args) > 0 {
		return args
	}
	local := describe()
	stack := projectHere(local, len(args) > 0) // a bare `stop` in the home directory must not find a project
	if stack == "" {
		return args
	}
	if len(args) == 0 {
		return []string{stack}
	}
	if f.stackFirst && slices.Contains(local.Stacks, args[0]) {
		return args
	}
	args = slices.Clone(args)
	for i, target := range bare {
		_, isService := local.URLs[stack+"/"+target]
		if dot := strings.LastIndexByte(target, '.'); !isService && dot > 0 && strings.Trim(target[dot+1:], "0123456789") == "" {
			_, isService = local.URLs[stack+"/"+target[:dot]]
		}
		if isService && (f.service || !slices.Contains(local.Stacks, target)) {
			args[i] = stack + "/" + args[i]
		}
	}
	return args
}

// projectHere returns the project whose directory is closest above COMPOSE_FILE or the current directory.
// Failing that, orBelow accepts one in a subdirectory, as after `up -f docker/dev.yml`. If there are
// several, COMPOSE_PROJECT_NAME must choose.
func projectHere(local control.LocalCluster, orBelow bool) string {
	here, err := os.Getwd()
	if files := filepath.SplitList(os.Getenv("COMPOSE_FILE")); len(files) > 0 && exists(files[0]) {
		here, err = filepath.Abs(filepath.Dir(files[0]))
		orBelow = false
	}
	if err == nil {
		here, err = filepath.EvalSymlinks(here)
	}
	if err != nil {
		return ""
	}
	var stacks []string
	for dir := here; len(stacks) == 0 && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		stacks = slices.DeleteFunc(slices.Clone(local.Stacks), func(stack string) bool { return local.Dirs[stack] != dir })
	}
	if len(stacks) == 0 && orBelow {
		stacks = slices.DeleteFunc(slices.Clone(local.Stacks), func(stack string) bool {
			return !strings.HasPrefix(local.Dirs[stack], here+"/")
		})
	}
	switch chosen := os.Getenv("COMPOSE_PROJECT_NAME"); {
	case slices.Contains(stacks, chosen):
		return chosen
	case len(stacks) == 1:
		return stacks[0]
	}
	return ""
}

// localTimeout bounds the delay for a cluster that has no leader, and so is not a local one.
const localTimeout = 3 * time.Second

// localCluster describes the cluster if `gitswarm up` created it, and is zero otherwise.
func localCluster(ctx context.Context, a *cli.App) (local control.LocalCluster) {
	socket, isLocal := a.LocalSocket()
	if !isLocal || !mayBeProject(socket) {
		return local
	}
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	_ = a.Get(ctx, "/v1/local", nil, &local) // the command's own request reports a problem
	return local
}

// mayBeProject spares most other clusters a request. `up` leaves its lock file next to the socket until
// the next reboot, after which a Compose file has to tell.
func mayBeProject(socket string) bool {
	if exists(filepath.Join(filepath.Dir(socket), "up.lock")) || os.Getenv("COMPOSE_FILE") != "" {
		return true
	}
	for dir, err := os.Getwd(); err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		for _, name := range []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"} {
			if exists(filepath.Join(dir, name)) {
				return true
			}
		}
	}
	return false
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
