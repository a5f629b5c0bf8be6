// Package registry implements `gitswarm registry`, which manages container registry credentials.
package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// Command returns the `gitswarm registry` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "registry", Short: "Manage credentials and certificates for private container registries",
		Long: "Manage credentials and TLS certificates for private container registries, for all nodes at once. The\n" +
			"cluster stores credentials encrypted and sends each node only those that it needs to pull its images.\n\n" +
			"If the cluster has no credentials for a registry, a node falls back to the config.json set with\n" +
			"`gitswarm daemon --registry-config`.",
		Example: "  gitswarm registry login ghcr.io -u team < token\n  gitswarm registry set registry.example.org:5000 --ca-file company.pem\n  gitswarm registry ls",
	}
	cmd.AddCommand(registryLoginCommand(a), registryLogoutCommand(a), registrySetCommand(a), registryListCommand(a))
	return cmd
}

// registryFlags say how a registry is reached, but for its password.
type registryFlags struct {
	caFile    string
	plainHTTP bool
}

func (f *registryFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.caFile, "ca-file", "", "PEM file of CA certificates to trust for this registry")
	cmd.Flags().BoolVar(&f.plainHTTP, "plain-http", false, "use an insecure registry without TLS; passwords and images are sent unencrypted")
}

func (f *registryFlags) request(cmd *cobra.Command, host string) (control.RegistryRequest, error) {
	authority, err := cli.ReadSmallFile(f.caFile)
	request := control.RegistryRequest{Host: host, Authority: authority}
	if cmd.Flags().Changed("plain-http") {
		request.PlainHTTP = &f.plainHTTP
	}
	return request, err
}

func registryLoginCommand(a *cli.App) *cobra.Command {
	var flags registryFlags
	var user, file string
	cmd := &cobra.Command{
		Use: "login HOST", Short: "Log in to a container registry", Args: cobra.ExactArgs(1),
		Long: "Store a registry password or access token in the cluster. The command reads the password or token from\n" +
			"standard input or a prompt, and verifies it before storing it. For Docker Hub, use docker.io as the\n" +
			"registry name.\n\n" +
			"Many registries require a token instead of a password, such as a GitLab deploy token or a GitHub\n" +
			"personal access token.",
		Example: "  gitswarm registry login ghcr.io -u team < token\n  gitswarm registry login docker.io -u team\n" +
			"  gitswarm registry login europe-docker.pkg.dev -u _json_key < key.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := flags.request(cmd, args[0])
			if err != nil {
				return err
			}
			password, err := readPassword(a, args[0], file)
			if err != nil {
				return err
			}
			request.Username, request.Password = user, &password
			return cli.PostAndShow(a, cmd, "/v1/registries", request)
		},
	}
	cmd.Flags().StringVarP(&user, "username", "u", "", "user name; if omitted, the password is used as an identity token")
	cmd.Flags().StringVar(&file, "password-file", "", "file containing the password (default: standard input)")
	cmd.Flags().Bool("password-stdin", false, "has no effect: standard input is the default")
	flags.add(cmd)
	return a.ListFlags(cmd)
}

const maxPassword = 64 << 10

// readPassword reads one line of a file, or of standard input, without showing
// it.
func readPassword(a *cli.App, host, file string) (string, error) {
	if file != "" {
		text, err := cli.ReadSmallFile(file)
		if err != nil {
			return "", err
		}
		return onePassword(text, file)
	}
	if input, ok := a.Stdin.(*os.File); ok && cli.IsTerminal(input) {
		password, err := a.PromptHidden(input, "password or token for "+host)
		return string(password), err
	}
	data, err := cli.ReadSecret(a, "the password")
	if err != nil {
		return "", err
	}
	if data, err = textfile.Decode(data); err != nil {
		return "", fmt.Errorf("read the password from standard input: %w", err)
	}
	return onePassword(string(data), "standard input")
}

// onePassword extracts a password from the contents of a file. The password must be a single line,
// unless it is a JSON object such as a Google service account key.
func onePassword(text, where string) (string, error) {
	password := strings.TrimRight(strings.TrimPrefix(text, "\ufeff"), "\r\n")
	var compact bytes.Buffer
	switch {
	case password == "":
		return "", fmt.Errorf("no password in %s; run `gitswarm registry login HOST -u USER < FILE`", where)
	case len(password) > maxPassword:
		return "", fmt.Errorf("the password in %s is larger than %d KiB", where, maxPassword>>10)
	case !strings.Contains(password, "\n"):
		return password, nil
	case json.Compact(&compact, []byte(password)) == nil && compact.Bytes()[0] == '{':
		return compact.String(), nil
	}
	return "", fmt.Errorf("the password in %s has more than one line; only JSON, such as a service account key, may span lines", where)
}

func registrySetCommand(a *cli.App) *cobra.Command {
	var flags registryFlags
	var mirror string
	cmd := &cobra.Command{
		Use: "set HOST", Short: "Configure a custom CA, plain HTTP or a mirror for a registry", Args: cobra.ExactArgs(1),
		Example: "  gitswarm registry set registry.example.org:5000 --ca-file company.pem\n  gitswarm registry set 10.0.0.5:5000 --plain-http\n  gitswarm registry set docker.io --mirror mirror.example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := flags.request(cmd, args[0])
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("mirror") {
				request.Mirror = &mirror
			}
			if request.Authority == "" && request.PlainHTTP == nil && request.Mirror == nil {
				return errors.New("nothing to set: pass --ca-file, --plain-http or --mirror")
			}
			return cli.PostAndShow(a, cmd, "/v1/registries", request)
		},
	}
	cmd.Flags().StringVar(&mirror, "mirror", "", "pull this registry's images from the mirror HOST[:PORT][/PATH] instead (\"\" removes the mirror)")
	flags.add(cmd)
	return a.ListFlags(cmd)
}

func registryLogoutCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "logout HOST", Aliases: []string{"rm"}, Short: "Remove a registry's credentials and settings", Args: cobra.ExactArgs(1),
		Example: "  gitswarm registry logout ghcr.io",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.CallAndShow(a, cmd, http.MethodDelete, "/v1/registries/"+url.PathEscape(args[0]), nil)
		},
	})
}

func registryListCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List configured registries (passwords are not shown)", Example: "  gitswarm registry ls", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			registries := []control.Registry{}
			return a.List(cmd, "/v1/registries", &registries, func(bool) {
				list := a.Table("REGISTRY", "USER", "NOTE", "CHANGED")
				for _, registry := range registries {
					list.Add(registry.Host, cli.OrDash(registryUser(registry)), cli.OrDash(registryNote(registry)), cli.Ago(time.Now(), registry.Changed))
				}
				list.Write(a.Stdout)
			})
		},
	})
}

func registryUser(registry control.Registry) string {
	if registry.Credential && registry.Username == "" {
		return "(token)"
	}
	return registry.Username
}

func registryNote(registry control.Registry) string {
	var notes []string
	if registry.PlainHTTP {
		notes = append(notes, "without TLS")
	}
	if registry.Authority {
		notes = append(notes, "custom CA")
	}
	if registry.Mirror != "" {
		notes = append(notes, "pulled from "+registry.Mirror)
	}
	return strings.Join(notes, ", ")
}
