package root

import (
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/util/duration"
)

// acceptDaysAndWeeks extends every flag whose value the help calls a duration.
func acceptDaysAndWeeks(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if name, _ := pflag.UnquoteUsage(flag); name == "duration" {
			flag.Value = durationValue{flag.Value}
			if flag.DefValue == "0s" {
				flag.DefValue = "0" // otherwise the help shows it, as pflag does not know the type
			}
		}
	})
	for _, child := range cmd.Commands() {
		acceptDaysAndWeeks(child)
	}
}

// durationValue converts a duration to Go's syntax, which every flag and every daemon accepts.
type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	if _, err := time.ParseDuration(text); err == nil || text == "" { // "" restores the default of some settings
		return v.Value.Set(text)
	}
	d, err := duration.Parse(text, 0)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
