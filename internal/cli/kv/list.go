package kv

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/status"
)

func listCommand(a *cli.App) *cobra.Command {
	var locked bool
	cmd := &cobra.Command{
		Use: "ls [STACK] [PREFIX]", Short: "List usage by stack, or a stack's keys and locks",
		Long: "Without arguments, list each stack's usage and limits, including the kept keys of removed stacks. With a\n" +
			"stack, list its keys and who holds their locks. Values are not shown.",
		Example: "  gitswarm kv ls\n  gitswarm kv ls shop config/\n  gitswarm kv ls shop --locked",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !locked {
				return nil
			}
			return stackAnd(0, 1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				var keyspaces []status.Keyspace
				return a.List(cmd, "/v1/keyspaces", &keyspaces, func(bool) { writeKeyspaces(a, keyspaces) })
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			list, err := listKeys(cmd.Context(), client, args[0], url.Values{"prefix": {optional(args, 1)}, "locked": {strconv.FormatBool(locked)}})
			if err != nil {
				return err
			}
			return a.Show(list.Keys, func(bool) { writeKeys(a, list.Keys) })
		},
	}
	cmd.Flags().BoolVar(&locked, "locked", false, "list only locked keys")
	return a.ListFlags(cmd)
}

// listKeys reads all pages.
func listKeys(ctx context.Context, client *cli.Client, stack string, query url.Values) (control.KVKeys, error) {
	all := control.KVKeys{Keys: []control.KVKey{}}
	for {
		var page control.KVKeys
		if err := client.Get(ctx, pathOf(stack, "keys"), query, &page); err != nil {
			return all, err
		}
		if all.Keys, all.Usage = append(all.Keys, page.Keys...), page.Usage; len(page.Keys) == page.Total {
			return all, nil
		}
		query.Set("after", page.Keys[len(page.Keys)-1].Key)
	}
}

func writeKeyspaces(a *cli.App, keyspaces []status.Keyspace) {
	table, now := a.Table("STACK", "KEYS", "SIZE", "LOCKS", "SESSIONS", "WATCHES", "NOTE"), time.Now()
	for _, k := range keyspaces {
		note := "-"
		switch {
		case !k.Expires.IsZero():
			note = "not deployed; the keys are deleted in " + cli.TimeLeft(max(k.Expires.Sub(now), 0))
		case !k.Deployed:
			note = "not deployed"
		case k.Rejected > 0:
			note = fmt.Sprintf("%s rejected, the last %s", cli.Plural(int(k.Rejected), "request"), cli.Ago(now, k.LastRejected))
		}
		table.Add(k.Stack, strconv.Itoa(k.Keys), bytesize.Text(k.Size)+"/"+bytesize.Text(k.Limits.TotalSize), strconv.Itoa(k.Locks),
			fmt.Sprintf("%d/%d", k.Sessions, k.Limits.Sessions), fmt.Sprintf("%d/%d", k.Watches, k.Limits.Watches), note)
	}
	table.Write(a.Stdout)
}

func writeKeys(a *cli.App, keys []control.KVKey) {
	table := a.Table("KEY", "SIZE", "FLAGS", "INDEX", "LOCKED BY")
	for _, key := range keys {
		table.Add(quoteIfNeeded(key.Key), bytesize.Text(int64(key.Size)), fmt.Sprint(key.Flags), fmt.Sprint(key.ModifyIndex), holderOf(key.Lock))
	}
	table.Write(a.Stdout)
}

func holderOf(session *control.KVSession) string {
	if session == nil {
		return "-"
	}
	return cmp.Or(session.Task, "session "+session.ID) + " on " + cli.OrDash(session.Node)
}
