package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func addRemoteAPIFlags(f *pflag.FlagSet) {
	f.String("api-listen", "", "address on which every manager serves the remote API and web UI, such as :2380; '' closes the port")
	f.String("api-domain", "", "domain on which the reverse proxy serves the remote API and web UI, with a certificate from the ACME CA; '' removes it")
	f.StringSlice("login-proxies", nil, "addresses or CIDRs of trusted authenticating proxies in front of --api-listen; empty for none")
	f.String("login-header", "", "header in which the authenticating proxy passes the user name (default: X-Forwarded-User)")
}

func apiListenOf(s control.RemoteSettings) string {
	text := cmp.Or(s.APIListen, "off")
	if len(s.APIOverrides) > 0 {
		text += " (overridden by api_listen: " + cli.FormatLabels(s.APIOverrides) + ")"
	}
	return text
}

func loginProxiesOf(s control.RemoteSettings) string {
	if len(s.LoginProxies) == 0 {
		return "-"
	}
	return strings.Join(s.LoginProxies, ", ") + " (" + s.LoginHeader + ")"
}

// writeDomainAdvice says what remains to be done after the API got a domain.
func writeDomainAdvice(a *cli.App, c control.Cluster) {
	fmt.Fprintf(a.Stdout, "\nPoint the DNS records of %s at the ingress nodes, then open https://%[1]s\n", c.APIDomain)
	if c.ACMEURL == "off" || c.ACMEURL+c.ACMEEmail == "" {
		fmt.Fprintln(a.Stdout, "ACME is off, so clients do not trust its certificate → gitswarm cluster set --acme-email ADDRESS")
	}
}
