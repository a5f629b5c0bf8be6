package stack

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/timeflag"
	"github.com/gitswarm/gitswarm/internal/control"
)

func eventsCommand(a *cli.App) *cobra.Command {
	var follow bool
	var limit int
	var sinceText string
	cmd := &cobra.Command{
		Use:   "events [STACK]",
		Short: "Show cluster events",
		Long:  "Show cluster events, oldest first. With -o json, each event is printed on one line.",
		Example: "  gitswarm events\n  gitswarm events -f shop\n  gitswarm events --since 7d\n" +
			"  gitswarm events -f -o json | jq -r .text",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			query := url.Values{"follow": {strconv.FormatBool(follow)}, "limit": {strconv.Itoa(limit)}}
			if len(args) > 0 {
				query.Set("stack", args[0])
			}
			since, _, err := timeflag.ParseRange(sinceText, "", time.Now())
			if err != nil {
				return err
			}
			if !since.IsZero() {
				query.Set("from", since.UTC().Format(time.RFC3339Nano))
				if !cmd.Flags().Changed("limit") {
					query.Set("limit", "0")
				}
			}
			err = client.Stream(cmd.Context(), "/v1/events", query, func(line []byte) error { return writeEvent(a, line) })
			if cmd.Context().Err() != nil {
				return nil
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream new events")
	cmd.Flags().IntVarP(&limit, "limit", "n", 100, "number of past events to show (maximum 2000), or 0 for all")
	cmd.Flags().StringVar(&sinceText, "since", "", "show all events since this long ago (7d) or since this time (15:04)")
	return a.ListFlags(cli.WarnIfUnknown(cmd))
}

func writeEvent(a *cli.App, line []byte) error {
	var event control.Event
	if err := json.Unmarshal(line, &event); err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	switch a.Output {
	case "json":
		_, err := fmt.Fprintf(a.Stdout, "%s\n", line)
		return err
	case "yaml":
		fmt.Fprintln(a.Stdout, "---")
		return a.Encode(event, "yaml")
	}

	subject := event.Stack
	if event.Service != "" {
		subject += "/" + event.Service
	}
	if event.Slot > 0 {
		subject += "." + strconv.Itoa(event.Slot)
	}
	parts := []string{a.Paint.Faint(event.At.Local().Format(time.DateTime)), fmt.Sprintf("%-8s", event.Kind)}
	if event.Environment != "" {
		parts = append(parts, "["+event.Environment+"]")
	}
	if subject != "" {
		parts = append(parts, a.Paint.Bold(subject)+":")
	}
	_, err := fmt.Fprintln(a.Stdout, strings.ReplaceAll(strings.Join(append(parts, event.Text), " "), "\n", "\n    ")) // no line may pass for another event
	return err
}
