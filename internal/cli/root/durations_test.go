package root

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestEveryDurationFlagTakesTheSameForms(t *testing.T) {
	root := Command(&cli.App{Stdout: io.Discard, Stderr: io.Discard})
	looksLikeDuration := regexp.MustCompile(`timeout|interval|expir|ttl|period|delay`)
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		if strings.Contains(cmd.Flags().FlagUsages(), "(default 0") {
			t.Errorf("the help of %s shows a default of zero", cmd.CommandPath())
		}
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if kind := flag.Value.Type(); kind != "duration" && (kind != "string" || !looksLikeDuration.MatchString(flag.Name)) {
				return
			}
			for text, want := range map[string]string{"1m30s": "1m30s", "7d": "168h0m0s", "2w": "336h0m0s", "1d12h": "36h0m0s", "7": ""} {
				if err := flag.Value.Set(text); (err != nil) != (want == "") || err == nil && flag.Value.String() != want {
					t.Errorf("%s --%s %s: got %s, %v", cmd.CommandPath(), flag.Name, text, flag.Value, err)
				}
			}
		})
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit(root)
}
