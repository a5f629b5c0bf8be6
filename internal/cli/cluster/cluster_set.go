package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func clusterSetCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set", Short: "Change cluster settings",
		Long: "Change cluster settings, such as Let's Encrypt (ACME) certificates, single sign-on (OIDC), Traefik\n" +
			"labels, signed commits and policies. Settings that you do not pass keep their values. To turn a boolean\n" +
			"setting on, pass its flag alone or followed by on. To turn it off, follow the flag with off.\n\n" +
			"With --autolock=true, the command generates and prints an unlock key. The cluster state on the managers'\n" +
			"disks cannot be read without this key, so you must enter it with `gitswarm cluster unlock` each time a manager's\n" +
			"daemon starts.",
		Example: "  gitswarm cluster set --autolock=true\n  gitswarm cluster set --cert-expiry 30d --task-history 10\n  gitswarm cluster set --traefik-labels on",
		RunE: func(cmd *cobra.Command, _ []string) error {
			request, err := changedSettings(a, cmd.Flags())
			if err != nil {
				return err
			}
			if len(request) == 0 {
				return errors.New("cluster set: no settings given (see `gitswarm cluster set --help`)")
			}
			var before control.Cluster
			var configured control.Configured
			if err := change(cmd.Context(), a, "/v1/cluster", request, &before, &configured); err != nil {
				return err
			}
			return a.Show(configured, func(bool) {
				writeSettings(a, cmd.Flags(), before, configured.Cluster)
				if cmd.Flags().Changed("api-domain") && configured.Cluster.APIDomain != "" {
					writeDomainAdvice(a, configured.Cluster)
				}
				if configured.UnlockKey != "" {
					fmt.Fprintf(a.Stdout, "\nunlock key: %s\n%s\n", configured.UnlockKey, keepKey)
				}
			})
		},
	}
	addSettingFlags(cmd.Flags())
	addBuildFlags(cmd.Flags())
	addKVFlags(cmd.Flags())
	addRemoteAPIFlags(cmd.Flags())
	cmd.Args = acceptOnOff(cmd.Flags()).parseArgs
	return a.ListFlags(cmd)
}

func addSettingFlags(f *pflag.FlagSet) {
	f.Bool("autolock", false, "require an unlock key each time a manager's daemon starts")
	f.Duration("cert-expiry", 0, "validity period of node certificates (minimum 1m)")
	f.Int("task-history", 0, "number of finished tasks to retain per replica, 1 to 100; below 5, replicas may be rescheduled on nodes where they keep failing")
	f.Duration("history-retention", 0, "how long to keep the records of changes and audit events (minimum 1d; initially 365d)")
	f.Uint64("snapshot-interval", 0, "number of Raft log entries between snapshots")
	f.Duration("heartbeat", 0, "node heartbeat interval (minimum 100ms); a node that misses three heartbeats is marked down")
	f.Uint16("wireguard-port", 0, "first of two consecutive UDP ports for encrypted (WireGuard) networks; their traffic pauses while nodes switch ports")
	f.Bool("rollback-on-errors", false, "roll back releases that turn working HTTP responses into server errors; enabled in new clusters")
	f.Bool("encrypt-traffic", false, "encrypt container traffic between nodes, as new networks do by default; existing networks pause briefly as they change")
	f.Bool("allow-outbound", false, "in a rehearsal, let containers connect to other hosts, with production's credentials")
	f.Bool("traefik-labels", false, "create HTTP routes from Traefik labels on services; rejected if other Traefik behavior, such as authentication, would be lost")
	f.Bool("force", false, "with --traefik-labels: enable the labels even if other Traefik behavior is lost")
	f.String("acme-email", "", "account email for Let's Encrypt or another ACME CA; enables automatic TLS certificates for domains")
	f.String("acme-url", "", "ACME directory URL of a CA other than Let's Encrypt; off uses self-signed certificates")
	f.String("http-nodes", "", "label that selects the ingress nodes that serve HTTP routes, NAME or NAME=VALUE; '' for all nodes")
	f.String("floating-ip", "", "IPv4 or IPv6 address (virtual IP) that one healthy ingress node holds at a time; needs 23773/udp between the nodes; '' removes it")
	f.String("floating-ip-nodes", "", "label that selects the ingress nodes that may hold the floating IP, NAME or NAME=VALUE; '' for all of them")
	f.Bool("floating-ip-quorum", true, "require a majority of nodes to take the floating IP; off allows failover between two nodes, but a partition then has two holders")
	f.String("commit-signers", "", "file of trusted SSH or OpenPGP public keys; only commits signed with one of them are deployed; '' accepts all commits")
	f.String("policies", "", "file of policy rules for the stacks of all sources, in the format of .gitswarm/policies; '' removes them")
	f.String("acme-root", "", "PEM file with the root certificate of the ACME CA, if nodes do not already trust it; '' removes it")
	f.String("acme-eab-key-id", "", "key ID for ACME external account binding (EAB), which ZeroSSL and Google require; '' removes the binding")
	f.String("acme-eab-hmac-key", "", "file containing the EAB HMAC key; - reads standard input or prompts on a terminal")
	f.Bool("acme-by-dns", false, "validate all domains with the ACME DNS-01 challenge instead of on port 80; requires acme_dns in the managers' configuration")
	f.String("oidc-issuer", "", "issuer URL of the OpenID Connect provider for single sign-on to the web UI; grant access with gitswarm user trust; '' disables it")
	f.String("oidc-client-id", "", "OIDC client ID; register the web UI's address followed by /login/callback as the redirect URI")
	f.String("oidc-client-secret", "", "file containing the OIDC client secret; - reads standard input or prompts on a terminal")
	f.String("oidc-groups", "", "OIDC claim that lists a user's groups (default: groups)")
	f.String("oidc-scopes", "", "comma-separated OIDC scopes to request in addition to openid (default: email, profile and groups, if the provider lists them)")
	f.StringSlice("load-balancers", nil, "addresses or CIDRs of external load balancers trusted to pass the client IP by X-Forwarded-* headers or PROXY protocol; empty for none")
}

// changedSettings builds the API request from the flags that were set on the command line.
func changedSettings(a *cli.App, f *pflag.FlagSet) (map[string]any, error) {
	request := map[string]any{}
	for flag, field := range map[string]string{
		"autolock": "autolock", "cert-expiry": "certExpiry", "heartbeat": "heartbeat", "task-history": "taskHistory",
		"history-retention": "historyRetention", "encrypt-traffic": "encryptTraffic", "allow-outbound": "allowOutbound",
		"snapshot-interval": "snapshotInterval", "wireguard-port": "wireguardPort", "rollback-on-errors": "rollbackOnErrors",
		"traefik-labels": "traefikLabels", "force": "force", "load-balancers": "loadBalancers", "http-nodes": "httpNodes",
		"acme-url": "acmeUrl", "acme-email": "acmeEmail", "acme-by-dns": "acmeByDns", "acme-eab-key-id": "acmeEabKeyId",
		"floating-ip": "floatingIp", "floating-ip-nodes": "floatingIpNodes", "floating-ip-quorum": "floatingIpQuorum",
		"build-cpus": "buildCpus", "build-memory": "buildMemory", "build-pids": "buildPids", "build-disk": "buildDisk",
		"build-timeout": "buildTimeout", "build-cache": "buildCache", "build-write-rate": "buildWriteRate",
		"build-nodes": "buildNodes", "build-allow": "buildAllow",
		"kv-value-size": "kvValueSize", "kv-total-size": "kvTotalSize", "kv-write-rate": "kvWriteRate",
		"kv-sessions": "kvSessions", "kv-watches": "kvWatches",
		"oidc-issuer": "oidcIssuer", "oidc-client-id": "oidcClientId", "oidc-groups": "oidcGroups", "oidc-scopes": "oidcScopes",
		"api-listen": "apiListen", "api-domain": "apiDomain", "login-proxies": "loginProxies", "login-header": "loginHeader",
	} {
		if f.Changed(flag) {
			request[field] = flagJSONValue(f, f.Lookup(flag))
		}
	}
	for flag, field := range map[string]string{"acme-root": "acmeRoots", "commit-signers": "commitSigners", "policies": "policies"} {
		if !f.Changed(flag) {
			continue
		}
		request[field] = ""
		if file := f.Lookup(flag).Value.String(); file != "" {
			text, err := cli.ReadSmallFile(file)
			if err != nil {
				return nil, err
			}
			request[field] = text
		}
	}
	for _, s := range []struct{ flag, field, what string }{
		{"oidc-client-secret", "oidcClientSecret", "the client secret"}, {"acme-eab-hmac-key", "acmeEabHmacKey", "the EAB HMAC key"},
	} {
		if !f.Changed(s.flag) {
			continue
		}
		secret, err := readSecret(a, f.Lookup(s.flag), s.what)
		if err != nil {
			return nil, err
		}
		request[s.field] = secret
	}
	return request, nil
}

// flagJSONValue converts the value of flag to the JSON type that the API expects.
func flagJSONValue(f *pflag.FlagSet, flag *pflag.Flag) any {
	text := flag.Value.String()
	switch flag.Value.Type() {
	case "bool":
		return text == "true"
	case "int", "uint16", "uint64":
		return json.Number(text)
	case "stringSlice":
		list, _ := f.GetStringSlice(flag.Name) // cannot fail: the type was just checked
		return list
	}
	return text
}

// readSecret reads a secret from the file that flag names, or from standard input if that is "-".
func readSecret(a *cli.App, flag *pflag.Flag, what string) (string, error) {
	if file := flag.Value.String(); file != "-" {
		text, err := cli.ReadSmallFile(file)
		if errors.Is(err, fs.ErrNotExist) { // the value may be the secret itself, so do not print it
			return "", fmt.Errorf("--%s: file not found; pass a file that contains %s, or - for standard input", flag.Name, what)
		}
		return strings.TrimSpace(text), err
	}
	return cli.ReadLine(a, what)
}
