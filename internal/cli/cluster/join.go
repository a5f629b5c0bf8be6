package cluster

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

// reachFlags say where this machine is reached and listens.
type reachFlags struct{ advertise, listen, dataPath string }

func (f *reachFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.advertise, "advertise", "", "host[:port] that other nodes use to reach this node (default: the address that routes to them, port 2377)")
	cmd.Flags().StringVar(&f.listen, "listen", "", "host[:port] to listen on (default: all addresses, port 2377)")
	cmd.Flags().StringVar(&f.dataPath, "data-path", "", "address for overlay network traffic between nodes (default: the --advertise address)")
}

func (f reachFlags) reach() control.Reach {
	return control.Reach{Advertise: f.advertise, Listen: f.listen, DataPath: f.dataPath}
}

func joinCommand(a *cli.App) *cobra.Command {
	var flags reachFlags
	var token, tokenFile, availability string
	cmd := &cobra.Command{
		Use:   "join --token TOKEN HOST[:PORT]",
		Short: "Join a cluster as a worker or manager node",
		Long: "Join this host to a cluster as a worker or manager node. HOST is the address of any manager, and the\n" +
			"join token determines which role the new node gets. To get the full command, run `gitswarm node join-token worker`\n" +
			"or `gitswarm node join-token manager` on a manager.\n\n" +
			"The token also identifies the cluster's certificate authority (CA), so this host can verify the\n" +
			"manager's certificate before it sends the secret part of the token.",
		Example: "  gitswarm join --token GSTKN-1-… 10.0.0.1\n" +
			"  gitswarm join --token-file token 10.0.0.1:2377 --advertise 10.0.0.7 --availability drained",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if tokenFile != "" {
				read, err := cli.ReadSmallFile(tokenFile)
				if err != nil {
					return err
				}
				token = read
			}
			if token == "" {
				return errors.New("join: a token is required; run `gitswarm node join-token worker` on a manager to get the full command")
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			client.AwaitStart(cmd.Context())
			var place status.Place
			err = client.Post(cmd.Context(), "/v1/machine/join", control.JoinRequest{
				Reach: flags.reach(), Token: token, Manager: args[0], Availability: availability,
			}, &place)
			if err != nil {
				return err
			}
			return a.Show(place, func(bool) {
				fmt.Fprintf(a.Stdout, "joined cluster %s as %s %s\n", cli.OrDash(place.Cluster), place.Membership, cli.OrDash(place.Node))
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().StringVar(&token, "token", "", "join token")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "file containing the join token")
	cmd.Flags().StringVar(&availability, "availability", "", "initial availability: active, paused (no new tasks) or drained (no tasks) (default: active)")
	return a.ListFlags(cmd)
}
