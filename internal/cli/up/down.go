package up

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

// DownCommand returns the `gitswarm down` command.
func DownCommand(a *cli.App, daemon func() (Daemon, error)) *cobra.Command {
	var flags projectFlags
	var request control.DownRequest
	cmd := &cobra.Command{
		Use:   "down [SERVICE…]",
		Short: "Remove what gitswarm up started",
		Long: "Remove the containers, networks and variables of the Compose project in this directory. If nothing else\n" +
			"is left in the local cluster, the command removes the cluster too.\n\n" +
			"Volumes, and keys in the key-value store, are kept unless you pass --volumes. The next `gitswarm up` uses\n" +
			"them again. With --volumes, the command deletes the volumes that the Compose files declare and that were\n" +
			"created from this directory. With --project-name and no --file, it deletes all volumes of that project.\n\n" +
			"If you name services, the command removes only their containers and those of the services that depend on\n" +
			"them, until the next `gitswarm up`.",
		Example: "  gitswarm down\n  gitswarm down --volumes\n  gitswarm down -p shop-dev\n  gitswarm down worker",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, services []string) error {
			if request.Services = services; len(services) > 0 && (request.Volumes || request.Purge) {
				return errors.New("--volumes applies to the whole project → to delete one volume, run `gitswarm volume rm`")
			}
			h, err := newHost(a, daemon)
			if err != nil {
				return err
			}
			request.Volumes = request.Volumes || request.Purge
			// With only a name, the command is about the whole project, wherever it came from.
			if request.Stack = flags.name; request.Stack == "" || request.Volumes && len(flags.files) > 0 {
				p, err := findProject(flags)
				if err == nil && request.Volumes {
					request.Declared, err = p.declaredVolumes(cmd.Context())
				}
				if err != nil {
					return fmt.Errorf("%w\nto remove a project without its files, run `gitswarm down -p NAME`", err)
				}
				request.Stack, request.HostDir = string(p.Name), p.hostDir()
			}
			if err := checkName(request.Stack); err != nil {
				return err
			}
			return h.down(cmd.Context(), request)
		},
	}
	flags.add(cmd)
	cmd.Flags().BoolVarP(&request.Volumes, "volumes", "v", false, "also delete the project's volumes and keys, with their data")
	cmd.Flags().BoolVar(&request.Purge, "purge", false, "like --volumes, but do not keep the data for an undo")
	return cmd
}

// declaredVolumes returns the names of the project's own volumes. If the files do not load without
// the cluster's keys or variables, it returns only those under the top-level volumes key.
func (p *project) declaredVolumes(ctx context.Context) ([]string, error) {
	names := []string{}
	s := newSnapshot(p)
	s.Profiles = []string{"*"}
	if loaded, err := s.load(ctx); err == nil {
		for _, volume := range loaded.Stack.Volumes {
			if !volume.External {
				names = append(names, volume.Name)
			}
		}
		for _, service := range loaded.Stack.Services { // which anonymous volumes it has depends on its image
			names = append(names, service.Name+".*")
		}
		for _, mount := range loaded.Outline.Mounts { // an earlier version may have made it a volume
			names = append(names, mount.Volume)
		}
		return names, nil
	}
	for _, file := range p.Files {
		var document struct {
			Volumes map[string]struct{ External any }
		}
		data, err := os.ReadFile(p.abs(file))
		if err == nil {
			err = yaml.Unmarshal(data, &document)
		}
		if err != nil {
			return nil, fmt.Errorf("read the volumes of %s: %w", file, err)
		}
		for _, name := range slices.Sorted(maps.Keys(document.Volumes)) {
			if external := document.Volumes[name].External; external == nil || external == false {
				names = append(names, name)
			}
		}
	}
	return names, nil
}

func (h *host) down(ctx context.Context, request control.DownRequest) error {
	out := h.app.Stdout
	unlock, err := h.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if !request.Volumes && !h.inCluster(ctx) {
		fmt.Fprintf(out, "%s is not running\n", request.Stack)
		return h.stopDaemon(ctx)
	}
	created, err := h.ensureCluster(ctx) // only a node's agent deletes volumes
	if err != nil {
		return err
	}
	var result control.DownResult
	if err := h.client.Post(ctx, "/v1/local/down", request, &result); err != nil {
		return err
	}
	if len(result.Services) > 0 {
		fmt.Fprintf(out, "removed the containers of %s\n", strings.Join(result.Services, ", "))
		return nil
	}
	for _, volume := range result.Volumes {
		if !request.Purge {
			break
		}
		if err := h.client.Post(ctx, "/v1/volumes/aside/purge", map[string]string{"volume": volume}, &control.Done{}); err != nil {
			return err
		}
	}
	if result.Removed {
		fmt.Fprintf(out, "removed %s\n", request.Stack)
	} else {
		fmt.Fprintf(out, "%s is not running\n", request.Stack)
	}
	if names := strings.Join(result.Volumes, ", "); names != "" && request.Volumes {
		fmt.Fprintf(out, "deleted volumes: %s\n", names)
		if !request.Purge {
			fmt.Fprintf(out, "to bring one back within a day, run `gitswarm up` and then `gitswarm volume undo %s`\n", result.Volumes[0])
		}
	} else if names != "" {
		fmt.Fprintf(out, "kept volumes: %s (to delete them, run `gitswarm down -v -p %s`)\n", names, request.Stack)
	}
	for _, kept := range result.Kept {
		fmt.Fprintf(out, "kept volume %s\n", kept)
	}
	if keys := cli.Plural(result.Keys, "key"); result.Keys > 0 && request.Volumes {
		fmt.Fprintf(out, "deleted %s from the key-value store\n", keys)
	} else if result.Keys > 0 {
		fmt.Fprintf(out, "kept %s in the key-value store (to delete them, run `gitswarm down -v -p %s`)\n", keys, request.Stack)
	}

	local, removed, err := h.removeClusterIfEmpty(ctx)
	switch {
	case err != nil, created:
	case removed:
		fmt.Fprintln(out, "removed the local cluster")
	case len(local.Stacks) > 0:
		fmt.Fprintf(out, "the local cluster still runs %s\n", strings.Join(local.Stacks, ", "))
	default:
		fmt.Fprintf(out, "kept the local cluster because it stores %s (to discard it, run `gitswarm leave --force`)\n", strings.Join(local.Stored, " and "))
	}
	return err
}
