package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// wholeStack returns the stack that an argument names, or "" if it names a volume. A name without a slash is a
// stack only if no volume of the cluster has or had that name. STACK/ always names the stack.
func wholeStack(ctx context.Context, a *cli.App, arg string) (string, error) {
	name, volume, slash := strings.Cut(arg, "/")
	if slash && volume != "" || name == "" {
		return "", nil
	} else if slash {
		return name, nil
	}
	if err := a.Get(ctx, "/v1/stacks/"+url.PathEscape(name), nil, new(status.Stack)); isNotFound(err) {
		return "", nil
	}
	type named struct{ ID, Volume string }
	for _, path := range []string{"/v1/volumes", "/v1/volumes/backups", "/v1/volumes/aside"} {
		var list []named
		if err := a.Get(ctx, path, nil, &list); err != nil && path == "/v1/volumes" {
			return "", err
		}
		if slices.ContainsFunc(list, func(v named) bool { return v.Volume == arg || v.Volume == "" && v.ID == arg }) {
			return "", nil
		}
	}
	return name, nil
}

type stackBackupRequest struct {
	Stack     string `json:"stack"`
	Temporary bool   `json:"temporary,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"`
}

// backUpStack takes a backup of all volumes of a stack and waits for the result.
func backUpStack(ctx context.Context, a *cli.App, stack string) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	var set control.StackBackup
	if err := client.Post(ctx, "/v1/volumes/backups/stack", stackBackupRequest{Stack: stack, DryRun: true}, &set); err != nil {
		return err
	}
	showSkipped(a.Stderr, set.Skipped)
	if len(set.Stops) > 0 {
		fmt.Fprintf(a.Stderr, "stopping %s until all volumes are backed up\n", strings.Join(set.Stops, ", "))
	}
	if err := client.Post(ctx, "/v1/volumes/backups/stack", stackBackupRequest{Stack: stack}, &set); err != nil {
		return err
	}
	made, err := backupsOfStack(ctx, client, stack)
	if err != nil {
		return err
	}
	made = slices.DeleteFunc(made, func(b status.Backup) bool { return b.Set != set.ID })
	warnAbout(a, made)
	return a.Show(set, func(bool) {
		showMade(a, made)
		fmt.Fprintf(a.Stderr, "to restore them together, run `gitswarm volume restore %s %s`\n", stack, set.ID)
	})
}

func showSkipped(w io.Writer, skipped []control.SkippedData) {
	for _, s := range skipped {
		fmt.Fprintf(w, "skipping %s: %s\n", s.Name, s.Reason)
	}
}

func backupsOfStack(ctx context.Context, client *cli.Client, stack string) ([]status.Backup, error) {
	backups, err := listBackups(ctx, client)
	return slices.DeleteFunc(backups, func(b status.Backup) bool { return string(swarm.ServiceID(b.Volume).Stack()) != stack }), err
}

// forBackupsOfStack sends a request for each backup of a stack that matches. It returns none if there is none.
func forBackupsOfStack(ctx context.Context, a *cli.App, stack, path string, request func(status.Backup) map[string]string, none error) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	backups, err := backupsOfStack(ctx, client, stack)
	if err != nil {
		return err
	}
	var done []control.Done
	var errs []error
	for _, b := range backups {
		if body := request(b); body != nil {
			var result control.Done
			if err := client.Post(ctx, path, body, &result); err != nil {
				errs = append(errs, err)
			} else {
				done = append(done, result)
			}
		}
	}
	if len(done)+len(errs) == 0 {
		return none
	}
	return errors.Join(append(errs, a.Show(done, func(bool) {
		for _, result := range done {
			fmt.Fprintln(a.Stdout, result.Text)
		}
	}))...)
}

// cancelStackBackup cancels the running backups of a stack. One backup of a set takes the others with it.
func cancelStackBackup(ctx context.Context, a *cli.App, stack string) error {
	sets := make(map[string]bool)
	return forBackupsOfStack(ctx, a, stack, "/v1/volumes/backups/cancel", func(b status.Backup) map[string]string {
		if b.Ended != nil || b.Set != "" && sets[b.Set] {
			return nil
		}
		sets[b.Set] = true
		return map[string]string{"volume": b.Volume}
	}, fmt.Errorf("no backup of stack %s is running; see `gitswarm backup ls`", stack))
}

func removeStackBackup(ctx context.Context, a *cli.App, stack, id string) error {
	return forBackupsOfStack(ctx, a, stack, "/v1/volumes/backups/remove", func(b status.Backup) map[string]string {
		if b.Set != id && b.ID != id {
			return nil
		}
		return map[string]string{"volume": b.Volume, "backup": b.ID}
	}, fmt.Errorf("stack %s has no backup %s; see `gitswarm backup ls`", stack, id))
}
