package kv

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func sessionCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "session", Short: "List and end the sessions that hold locks", Example: "  gitswarm kv session ls shop"}
	cmd.AddCommand(a.ListFlags(&cobra.Command{
		Use: "ls STACK", Short: "List a stack's sessions and their locks", Args: stackAnd(0, 0),
		Example: "  gitswarm kv session ls shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			var sessions []control.KVSession
			return a.List(cmd, pathOf(args[0], "sessions"), &sessions, func(bool) { writeSessions(a, sessions) })
		},
	}), a.OutputFlag(&cobra.Command{
		Use: "rm STACK SESSION", Short: "End a session and release its locks", Args: stackAnd(1, 1),
		Long: "End a session as if it had expired: its locked keys are released or deleted, and other clients can lock them\n" +
			"after the session's lock delay. A holder that still runs may not notice in time, so stop it first.",
		Example: "  gitswarm kv session rm shop 8f1c2a90-3b7e-4d15-9a60-5e2f7c41d0b3",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.CallAndShow(a, cmd, http.MethodPost, pathOf(args[0], "sessions/"+url.PathEscape(args[1])+"/end"), nil)
		},
	}, "json", "yaml"))
	return cmd
}

func writeSessions(a *cli.App, sessions []control.KVSession) {
	table := a.Table("SESSION", "NAME", "TASK", "NODE", "TTL", "LOCKS")
	for _, s := range sessions {
		locks := cli.OrDash(quoteIfNeeded(optional(s.Locks, 0)))
		if len(s.Locks) > 1 {
			locks += fmt.Sprintf(" and %d more", len(s.Locks)-1)
		}
		table.Add(s.ID, cli.OrDash(quoteIfNeeded(s.Name)), cli.OrDash(s.Task), cli.OrDash(s.Node), cli.OrDash(s.TTL), locks)
	}
	table.Write(a.Stdout)
}
