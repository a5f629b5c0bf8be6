// Package route implements `gitswarm route` and `gitswarm cert`: HTTP routes and TLS certificates.
package route

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/network"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

// Command returns the `gitswarm route` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "route", Short: "Inspect the HTTP routes of the reverse proxy (ingress)", Example: "  gitswarm route ls"}
	cmd.AddCommand(a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List HTTP routes and the services behind them", Args: cobra.NoArgs,
		Example: "  gitswarm route ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var routes []control.Route
			return a.List(cmd, "/v1/routes", &routes, func(bool) {
				list := a.Table("SERVICE", "RULE", "SCHEMES", "PROBLEM")
				for _, r := range routes {
					schemes := cli.Pick(r.HTTP, "http", "")
					if r.HTTPS {
						schemes = cli.Pick(r.HTTP, "http, https", "https")
					}
					problem := cmp.Or(r.Problem, cli.Pick(r.Maintenance, "in maintenance mode", ""))
					list.Add(r.Service, cli.OrDash(r.Rule), cli.OrDash(schemes), cli.OrDash(problem))
				}
				list.Write(a.Stdout)
			})
		},
	}))
	cmd.AddCommand(a.ListFlags(&cobra.Command{
		Use: "check URL", Short: "Show which service handles a URL, or troubleshoot why none does", Args: cobra.ExactArgs(1),
		Long: "Check how every ingress node would handle a request for URL: which route matches, whether there is a TLS\n" +
			"certificate, and which replicas would receive it. The check does not send a request to any replica.\n\n" +
			"The exit code is 0 if a service handles the URL and 1 otherwise.",
		Example: "  gitswarm route check https://shop.example.org/cart",
		RunE: func(cmd *cobra.Command, args []string) error {
			var path status.Path
			if err := a.Get(cmd.Context(), "/v1/routes/find", url.Values{"url": args}, &path); err != nil {
				return err
			}
			if err := a.Show(path, func(bool) { network.WritePath(a, path) }); err != nil || path.OK {
				return err
			}
			return &cli.ExitError{Code: 1}
		},
	}))
	return cmd
}

// CertificateCommand returns the `gitswarm cert` command.
func CertificateCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "cert", Short: "Manage TLS certificates for domains", Example: "  gitswarm cert ls"}
	cmd.AddCommand(a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List TLS certificates and issuance problems", Args: cobra.NoArgs,
		Long: "List the TLS certificate of each domain, with the reason for any certificate that could not be issued.\n" +
			"Until Let's Encrypt or another ACME CA issues a certificate, nodes serve a self-signed one and browsers\n" +
			"show a warning.",
		Example: "  gitswarm cert ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var certificates []control.HostName
			return a.List(cmd, "/v1/certificates", &certificates, func(bool) {
				list := a.Table("HOST", "ISSUER", "EXPIRES", "NEXT ATTEMPT", "PROBLEM")
				for _, c := range certificates {
					expires, next := "-", "-"
					if c.Expires != nil {
						expires = c.Expires.Format(time.DateOnly)
					}
					if c.Retry != nil {
						next = "in " + status.Ago(max(time.Until(*c.Retry), 0))
					}
					list.Add(c.Host, cmp.Or(c.Issuer, "-"), expires, next, cli.OrDash(c.Problem))
				}
				list.Write(a.Stdout)
			})
		},
	}))
	cmd.AddCommand(a.ListFlags(&cobra.Command{
		Use: "root", Short: "Print the root certificate of the cluster's self-signed TLS certificates", Args: cobra.NoArgs,
		Long: "Print the PEM root certificate that signs the cluster's self-signed TLS certificates. If you configure a\n" +
			"browser or another client to trust this root, it accepts those certificates without a warning. gitswarm\n" +
			"uses this root only for domains, not to identify nodes.",
		Example: "  gitswarm cert root > root.pem\n  curl --cacert root.pem https://shop.example.org",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var root control.RootCertificate
			return a.List(cmd, "/v1/certificates/root", &root, func(bool) { fmt.Fprint(a.Stdout, root.PEM) })
		},
	}))
	cmd.AddCommand(setCertificateCommand(a), a.ListFlags(&cobra.Command{
		Use: "retry [HOST...]", Short: "Retry failed certificate orders now",
		Long: "Retry failed certificate orders with Let's Encrypt or another ACME CA now, for example after you fix a\n" +
			"DNS record. Without HOST, all failed orders are retried.\n\n" +
			"The cluster also retries failed orders automatically. To see when the next attempt is due, run\n" +
			"`gitswarm cert ls`.",
		Example: "  gitswarm cert retry\n  gitswarm cert retry shop.example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.PostAndShow(a, cmd, "/v1/certificates/retry", map[string]any{"hosts": args})
		},
	}), removeCertificateCommand(a))
	return cmd
}

func removeCertificateCommand(a *cli.App) *cobra.Command {
	var orderFirst bool
	cmd := &cobra.Command{
		Use: "rm HOST", Short: "Remove a custom certificate and return to automatic issuance", Args: cobra.ExactArgs(1),
		Long: "Remove a custom TLS certificate and return the domain to automatic certificate management. The\n" +
			"certificate is removed immediately, for all of its domains. Until the ACME CA issues a new one, nodes\n" +
			"serve a self-signed certificate and browsers show a warning.\n\n" +
			"To avoid the warning, use --order-first, which obtains the new certificate before removing yours. If the\n" +
			"CA does not issue certificates for all routed domains, or you interrupt the command, the cluster keeps\n" +
			"your certificate and continues trying to obtain the new ones.",
		Example: "  gitswarm cert rm --order-first shop.example.org\n  gitswarm cert rm shop.example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/certificates/" + url.PathEscape(args[0])
			if orderFirst {
				fmt.Fprintln(a.Stderr, "waiting for the CA to issue a certificate")
				return cli.CallAndShow(a, cmd, http.MethodPost, path+"/replace", nil)
			}
			return cli.CallAndShow(a, cmd, http.MethodDelete, path, nil)
		},
	}
	cmd.Flags().BoolVar(&orderFirst, "order-first", false, "remove the certificate only after the ACME CA has issued a replacement")
	return a.ListFlags(cmd)
}

func setCertificateCommand(a *cli.App) *cobra.Command {
	var secrets []string
	cmd := &cobra.Command{
		Use: "set [FILE...]", Short: "Install a custom TLS certificate",
		Long: "Install your own TLS certificate for the domains that it covers. The files must contain the certificate,\n" +
			"its chain and its private key in PEM format.\n\n" +
			"gitswarm does not renew custom certificates, so check `gitswarm cert ls` to see when you need to replace\n" +
			"yours. If you do not replace it in time and an ACME CA such as Let's Encrypt is configured, nodes switch\n" +
			"to a certificate from that CA before yours expires.\n\n" +
			"With --secret, gitswarm reads the certificate from a secret and updates it whenever the secret changes.\n" +
			"Use STACK/NAME for a secret in git that a service of the stack uses, or NAME for an external secret.",
		Example: "  gitswarm cert set shop.pem shop.key\n  gitswarm cert set --secret shop/tls_certificate --secret shop/tls_key",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 == (len(secrets) > 0) {
				return errors.New("cert set: pass either certificate files or --secret")
			}
			var text strings.Builder
			for _, name := range args {
				part, err := cli.ReadSmallFile(name)
				if err != nil {
					return err
				}
				text.WriteString(part + "\n")
			}
			return cli.PostAndShow(a, cmd, "/v1/certificates", map[string]any{"pem": text.String(), "secrets": secrets})
		},
	}
	cmd.Flags().StringArrayVar(&secrets, "secret", nil, "`NAME` or STACK/NAME of a secret that contains the certificate, the key or both; can be repeated")
	return a.ListFlags(cmd)
}
