package stack

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func psCommand(a *cli.App) *cobra.Command {
	var all bool
	var node string
	cmd := &cobra.Command{
		Use:   "ps [STACK[/SERVICE[.SLOT]]]",
		Short: "List tasks (containers)",
		Example: "  gitswarm ps\n  gitswarm ps shop/web\n" +
			"  gitswarm ps --all shop      # include finished tasks and their exit codes",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"all": {strconv.FormatBool(all)}}
			if len(args) > 0 {
				query.Set("target", args[0])
			}
			if node != "" {
				query.Set("node", node)
			}
			tasks := []status.Task{}
			if err := a.Get(cmd.Context(), "/v1/tasks", query, &tasks); err != nil {
				return err
			}
			return a.Show(tasks, func(wide bool) { TaskTable(a, time.Now(), tasks, wide).Write(a.Stdout) })
		},
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include finished tasks")
	cmd.Flags().StringVar(&node, "node", "", "only list tasks on this node")
	return a.ListFlags(cmd)
}

// TaskTable lists tasks; wide adds ids, images and addresses.
func TaskTable(a *cli.App, now time.Time, tasks []status.Task, wide bool) *cli.Table {
	heads := []string{"TASK", "NODE", "STATE", "DESIRED", "SINCE", "REVISION", "MESSAGE"}
	if wide {
		heads = append(heads[:6:6], "IMAGE", "SPEC", "ADDRESSES", "MESSAGE")
	}
	restarted := false
	for _, task := range tasks {
		restarted = restarted || task.Restarts > 0
	}
	if restarted {
		heads = append(heads[:len(heads)-1], "RESTARTS", "MESSAGE")
	}
	list := a.Table(heads...)
	for _, task := range tasks {
		message := task.Message
		switch {
		case task.Excused != "":
			message = strings.TrimSpace(message + " (" + task.Excused + ")")
		case message == "" && task.Pulled > 0 && task.State == swarm.TaskPreparing.String():
			message = "pulling " + strconv.Itoa(task.Pulled) + "%"
		}
		cells := []string{task.ID, cli.OrDash(task.Hostname), task.State, task.Desired, cli.Ago(now, task.Since), cli.OrDash(cli.ShortRevision(task.Revision))}
		if wide {
			cells = append(cells, cli.OrDash(task.Image), cli.ShortDigest(task.Spec), cli.OrDash(strings.Join(task.IPs, ",")))
		}
		if restarted {
			cells = append(cells, strconv.Itoa(task.Restarts))
		}
		list.Add(append(cells, cli.OrDash(message))...)
	}
	return list
}
