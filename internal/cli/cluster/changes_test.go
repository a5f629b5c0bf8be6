package cluster

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func TestEverySettingButCredentialsShowsItsValue(t *testing.T) {
	hidden := append([]string{"acme-root", "acme-eab-hmac-key", "oidc-client-secret"}, notSettings...)
	clusterSetCommand(&cli.App{}).Flags().VisitAll(func(flag *pflag.Flag) {
		if got := setting(control.Cluster{}, flag.Name); (got == "") != slices.Contains(hidden, flag.Name) {
			t.Errorf("--%s shows %q", flag.Name, got)
		}
	})
}
