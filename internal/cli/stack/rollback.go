package stack

import (
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func rollbackCommand(a *cli.App) *cobra.Command {
	var wait cli.WaitFlags
	cmd := &cobra.Command{
		Use:   "rollback STACK [ID|REVISION]",
		Short: "Roll back a stack to an earlier revision, without a commit",
		Long: "Roll back a stack to the previous healthy revision, or to an ID or REVISION from `gitswarm stack history`. Several\n" +
			"changes can share a commit, as those of variables do, so only an ID selects exactly one.\n\n" +
			"After a rollback, gitswarm does not deploy the newer revision again until a commit changes the stack or you\n" +
			"run `gitswarm retry`. That includes a held commit. A second rollback needs an ID or REVISION.",
		Example: "  gitswarm rollback shop\n  gitswarm rollback shop c-42\n  gitswarm rollback shop b81e004 --wait",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			body := map[string]string{}
			if len(args) == 2 {
				body["to"] = args[1]
			}
			return cli.ActOnStack(cmd.Context(), a, args[0], "rollback", body, wait)
		},
	}
	wait.Add(cmd)
	return a.ListFlags(cmd)
}
