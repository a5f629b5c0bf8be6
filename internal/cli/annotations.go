package cli

import "github.com/spf13/cobra"

// AcceptsUnknown is the annotation that WarnIfUnknown sets and package names reads.
const AcceptsUnknown = "accepts-unknown"

// WarnIfUnknown marks a command that succeeds with any name, so that a typo gets a warning.
func WarnIfUnknown(cmd *cobra.Command) *cobra.Command { return Annotate(cmd, AcceptsUnknown) }

// Annotate sets a boolean annotation and returns cmd.
func Annotate(cmd *cobra.Command, key string) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = "true"
	return cmd
}
