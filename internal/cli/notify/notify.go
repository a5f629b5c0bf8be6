// Package notify implements `gitswarm notify`, which manages the receivers of alerts and
// notifications: Slack, webhooks and email.
package notify

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm notify` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "notify", Short: "Manage alerts and notifications for failures, approvals and healthy rollouts",
		Example: "  gitswarm notify add ops - < url\n  gitswarm notify test ops\n  gitswarm notify ls",
	}
	cmd.AddCommand(addCommand(a), listCommand(a), removeCommand(a), testCommand(a))
	return cmd
}

func addCommand(a *cli.App) *cobra.Command {
	var request control.ReceiverRequest
	var headers, body, password string
	cmd := &cobra.Command{
		Use: "add NAME URL", Short: "Send alerts to Slack, a webhook or email", Args: cobra.ExactArgs(2),
		Long: "Add a receiver for alerts and notifications, or update an existing one. The URL selects the receiver type:\n\n" +
			"  https://hooks.slack.com/…   Slack; with --kind slack also Mattermost, Rocket.Chat and Discord (append /slack)\n" +
			"  https://…, http://…         a webhook that receives JSON\n" +
			"  smtp://USER@HOST:587        email; use smtps://HOST for implicit TLS\n\n" +
			"With --kind heartbeat, the URL gets no alerts. The leader requests it every minute, for a dead man's switch.\n\n" +
			"A chat webhook URL is a secret, so keep it off the command line, where other users of the host can see\n" +
			"it. If you pass - as the URL, the command reads it from standard input instead. gitswarm never displays\n" +
			"the URL again.\n\n" +
			"Events: " + prose.Join(swarm.NewsEvents(), ", ") + ".",
		Example: "  gitswarm notify add ops - < url\n" +
			"  gitswarm notify add shop-team - --on rolled-back,failed --stack 'shop-*' < url\n" +
			"  gitswarm notify add people smtp://ana@mail.example.org --password-file password --from swarm@example.org --to ops@example.org\n" +
			"  gitswarm notify add phone https://ntfy.example.org/swarm --header-file headers --body-file text",
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Name, request.URL = args[0], args[1]
			if args[1] == "-" {
				address, err := cli.ReadLine(a, "the URL")
				if err != nil {
					return err
				}
				request.URL = address
			}
			if err := readRequestFiles(&request, headers, body, password); err != nil {
				return err
			}
			return cli.PostAndShow(a, cmd, "/v1/notifications", request)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&request.Kind, "kind", "", "receiver type: webhook, slack, email or heartbeat (default: detected from the URL)")
	flags.StringSliceVar(&request.On, "on", nil, "only send these events, such as rolled-back,failed")
	flags.StringSliceVar(&request.Stacks, "stack", nil, "only send events for these stacks: a name or a pattern such as 'shop-*'")
	flags.BoolVar(&request.Reasons, "reasons", false, "include failure reasons, which may quote container output")
	flags.StringVar(&headers, "header-file", "", "file of additional webhook headers, one NAME: VALUE per line")
	flags.StringVar(&body, "body-file", "", "file containing a webhook body template, with the placeholders {{title}}, {{text}}, {{event}}, {{id}} and {{news}}")
	flags.StringVar(&password, "password-file", "", "file containing the SMTP password")
	flags.StringVar(&request.From, "from", "", "email sender address")
	flags.StringSliceVar(&request.To, "to", nil, "email recipient addresses")
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions([]string{"webhook", "slack", "email", "heartbeat"}, cobra.ShellCompDirectiveNoFileComp))
	return a.ListFlags(cmd)
}

// readRequestFiles fills in the headers, body template and password of request from the named
// files.
func readRequestFiles(request *control.ReceiverRequest, headers, body, password string) (err error) {
	text, err := cli.ReadSmallFile(headers)
	if err != nil {
		return err
	}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			request.Headers = append(request.Headers, line)
		}
	}
	if request.Body, err = cli.ReadSmallFile(body); err != nil {
		return err
	}
	if request.Password, err = cli.ReadSmallFile(password); err != nil {
		return err
	}
	request.Password = strings.TrimRight(request.Password, "\r\n")
	return nil
}

func listCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List notification receivers and their delivery problems", Example: "  gitswarm notify ls", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			receivers := []control.Receiver{}
			return a.List(cmd, "/v1/notifications", &receivers, func(bool) {
				list := a.Table("NAME", "KIND", "TO", "EVENTS", "STACKS", "PROBLEM")
				for _, r := range receivers {
					to := r.Host
					if len(r.To) > 0 {
						to = strings.Join(r.To, ", ")
					}
					events, stacks := all(r.On), all(r.Stacks)
					if r.Kind == string(swarm.ReceiverHeartbeat) {
						events, stacks = "-", "-"
					}
					list.Add(r.Name, r.Kind, to, events, stacks, cli.OrDash(r.Problem))
				}
				list.Write(a.Stdout)
			})
		},
	})
}

func all(values []string) string {
	if len(values) == 0 {
		return "all"
	}
	return strings.Join(values, ", ")
}

func removeCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "rm NAME", Short: "Remove a notification receiver", Example: "  gitswarm notify rm ops", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.CallAndShow(a, cmd, http.MethodDelete, "/v1/notifications/"+url.PathEscape(args[0]), nil)
		},
	})
}

func testCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "test NAME", Short: "Send a test notification and print the receiver's response", Example: "  gitswarm notify test ops", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.CallAndShow(a, cmd, http.MethodPost, "/v1/notifications/"+url.PathEscape(args[0])+"/test", nil)
		},
	})
}
