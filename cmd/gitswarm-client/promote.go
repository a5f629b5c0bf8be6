package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// forwardPromotion forwards `promote --from --to`, which edits Compose files. Canaries are promoted here.
func forwardPromotion(root *cobra.Command, args []string) {
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--from") || strings.HasPrefix(arg, "--to") }) {
		cmd, _, _ := root.Find([]string{"promote"}) // always registered
		cmd.DisableFlagParsing, cmd.RunE = true, forward("promote --from").RunE
	}
}
