package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

func inspectCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "inspect STACK/VOLUME", Short: "Show a volume and every copy of its data", Args: cobra.ExactArgs(1),
		Long: "Show a volume on each node that has it, and list every copy of its data, the newest first. Pass the ID of\n" +
			"a copy to `gitswarm volume restore` to bring it back. This also works for a deleted volume.\n\n" +
			"The output is YAML, with the copies as a table in a comment. With -o json or -o yaml, the first entry\n" +
			"has them in the field copies.",
		Example: "  gitswarm volume inspect shop/data\n  gitswarm volume inspect shop/data -o json | jq '.[0].copies'",
		RunE:    func(cmd *cobra.Command, args []string) error { return inspect(cmd.Context(), a, args[0]) },
	})
}

// inspectedVolume is an entry in the output of `volume inspect`. A deleted volume has only an ID and copies.
type inspectedVolume struct {
	ID string `json:"id"`
	*status.Volume
	Copies []status.VolumeCopy `json:"copies,omitempty"`
}

func inspect(ctx context.Context, a *cli.App, name string) error {
	list, err := copiesOf(ctx, a, name)
	if err != nil {
		return err
	}
	if len(list) > 0 {
		name = list[0].Volume // the volume may have been renamed
	}
	volumes, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.HasName(name) })
	if err != nil {
		return err
	}
	if len(volumes)+len(list) == 0 {
		return failure.NotFound(fmt.Sprintf("volume %q not found", name), "run `gitswarm volume ls` to list volumes")
	}
	entries := make([]inspectedVolume, max(len(volumes), 1))
	entries[0].ID = name
	for i := range volumes {
		entries[i] = inspectedVolume{ID: volumes[i].ID, Volume: &volumes[i]}
	}
	if a.Output != "" && a.Output != "wide" {
		entries[0].Copies = list
		return a.Encode(entries, a.Output)
	}
	if err := a.Encode(entries, "yaml"); err != nil || len(list) == 0 {
		return err
	}
	fmt.Fprintf(a.Stdout, "\n# Copies, the newest data first. To bring one back: gitswarm volume restore %s ID\n", name)
	for line := range strings.Lines(copiesTable(a, list)) {
		fmt.Fprint(a.Stdout, "# ", line)
	}
	if slices.ContainsFunc(list, func(c status.VolumeCopy) bool { return c.Window != nil }) {
		fmt.Fprintf(a.Stdout, "# A window is a continuous backup. To restore one of its moments: gitswarm volume restore %s --at TIME\n", name)
	}
	if slices.ContainsFunc(list, isSeed) {
		fmt.Fprintf(a.Stdout, "# A seed is a loaded backup, masked if the volume has a mask, that other environments start with.\n"+
			"# It cannot be restored. To look at its data: gitswarm volume open %s ID\n", name)
	}
	return nil
}

// copiesOf returns the copies of a volume. An older daemon lists none.
func copiesOf(ctx context.Context, a *cli.App, name string) (list []status.VolumeCopy, err error) {
	err = a.Get(ctx, "/v1/volumes/copies", url.Values{"volume": {name}}, &list)
	if errors.Is(err, cli.ErrOlderDaemon) {
		return nil, nil
	}
	return list, err
}

func copiesTable(a *cli.App, list []status.VolumeCopy) string {
	now, table := time.Now(), a.Table("ID", "KIND", "WHERE", "REPLICAS", "IDENTITY", "DATA FROM", "SIZE", "STATE")
	for _, c := range list {
		identity, taken, size := formatIdentity(c.UID, c.Generation), "unknown", "-"
		if c.Epoch != "" {
			identity += " in epoch " + c.Epoch
		}
		if c.Complete {
			taken = "now"
		} else if c.Window != nil {
			taken = describeWindow(c.Window, now)
		} else if c.Taken != nil {
			taken = cli.Pick(isSeed(c), "prepared ", "") + cli.Ago(now, *c.Taken)
		}
		if c.Size > 0 {
			size = bytesize.Text(c.Size)
		}
		table.Add(c.ID, c.Kind, cli.OrDash(c.Where), cli.OrDash(c.Replicas), cli.OrDash(identity), taken, size, copyState(c))
	}
	var text strings.Builder
	table.Write(&text)
	return text.String()
}

func isSeed(c status.VolumeCopy) bool { return c.Kind == string(copies.Seed) }

func copyState(c status.VolumeCopy) string {
	state := cmp.Or(c.Defect, cli.Pick(c.Verified, "verified", "not verified"))
	if isSeed(c) {
		state = "for other environments"
	}
	if c.Window != nil && control.WindowProblem(c.Window) != "" {
		state += ": " + control.WindowProblem(c.Window)
	}
	if !c.Reachable {
		return "unreachable, " + state
	}
	return state
}
