package preview

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/status"
)

func resetCommand(a *cli.App) *cobra.Command {
	var source string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "reset NAME", Short: "Replace a preview's data with fresh data", Example: "  gitswarm preview reset pr-42", Args: cobra.ExactArgs(1),
		Long: "Replace the data of a preview with what a new preview would start with, and run its migrations again.\n" +
			"Volumes that get no data from another environment become empty. What was entered into the preview is lost.\n\n" +
			"The command waits until the preview is healthy on the fresh data. The reset continues if you interrupt it.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return reset(cmd.Context(), a, "/v1/previews/"+url.PathEscape(args[0]), sourceQuery(source), timeout)
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Minute, "maximum time to wait")
	sourceFlag(cmd, &source)
	return a.ListFlags(cmd)
}

func reset(ctx context.Context, a *cli.App, path string, query url.Values, timeout time.Duration) error {
	w, err := newWaiter(a, timeout)
	if err != nil {
		return err
	}
	if err := w.client.Call(ctx, http.MethodPost, path+"/reset", query, nil, "", &control.Done{}); err != nil {
		return err
	}
	var p control.Preview
	if err := w.client.Get(ctx, path, query, &p); err != nil {
		return err
	}
	if p, err = w.poll(ctx, p, loading); err != nil {
		return err
	}
	for _, v := range p.Data { // a migration that fails outside a rollout is retried indefinitely
		if v.Problem != "" {
			return &cli.ExitError{Code: status.CodeFailed, Err: fmt.Errorf("preview %s: %s", p.Name, v.Problem)}
		}
	}
	if err := w.awaitRollouts(ctx, p, a.Stderr); err != nil {
		return err
	}
	if p, err = w.reload(ctx, p); err != nil {
		return err
	}
	return a.Show(p, func(bool) { printData(a.Stdout, p) })
}

func volumesIn(p control.Preview, state previewenv.VolumeState) []control.PreviewVolume {
	return slices.DeleteFunc(slices.Clone(p.Data), func(v control.PreviewVolume) bool { return v.State != state })
}

// loading names the first volume that is being loaded, or returns "".
func loading(p control.Preview) string {
	if volumes := volumesIn(p, previewenv.Loading); len(volumes) > 0 {
		return "loading the data of " + volumes[0].Volume
	}
	return ""
}

const untrustedText = "it gets no data, because it has run a commit that may come from a fork"

// printDataBriefly prints at most one line about a preview's data and rehearsal.
func printDataBriefly(to io.Writer, p control.Preview) {
	text := loading(p)
	switch {
	case p.Rehearses != "":
		text = "it runs the rehearsal of " + p.Rehearses + ", and is removed afterwards"
	case p.Untrusted:
		text = untrustedText
	case p.Rehearsal != nil:
		text = cmp.Or(text, p.Rehearsal.Summary)
	}
	if text != "" {
		fmt.Fprintf(to, "%s: %s\n", p.Name, text)
	}
}

// printData prints what each volume started with. The reason of a failure is the preview's problem, and is not repeated.
func printData(to io.Writer, p control.Preview) {
	if p.Untrusted {
		fmt.Fprintln(to, untrustedText)
	}
	for _, v := range p.Data {
		text := map[previewenv.VolumeState]string{
			previewenv.Loading: "is being loaded", previewenv.Empty: "started empty", previewenv.LoadFailed: "is waiting for data",
		}[v.State]
		if v.State == previewenv.Seeded {
			text = fmt.Sprintf("started with the backup of %s from %s (%s, %s)", v.From, v.Taken.UTC().Format(time.RFC3339),
				bytesize.Text(v.Size), map[bool]string{true: "masked", false: "not masked"}[v.Masked])
		} else if v.Reason != "" && v.Reason != p.Why {
			text += ": " + v.Reason
		}
		fmt.Fprintln(to, "volume", v.Volume, text)
	}
}

func printRehearsal(to io.Writer, r *control.PreviewRehearsal) {
	if r == nil {
		return
	}
	outcome := map[bool]string{false: "succeeded", true: "failed"}
	fmt.Fprintln(to, r.Summary)
	for _, step := range r.Steps {
		fmt.Fprintf(to, "  %s %s after %.1fs\n", step.Service, outcome[step.Failed], step.Seconds)
	}
	for _, t := range r.Tables {
		fmt.Fprintf(to, "  table %s (%s): %s, blocked for %.1fs (reads) and %.1fs (writes)\n",
			t.Name, bytesize.Text(t.Size), cmp.Or(t.Change, "locked"), t.ReadSeconds, t.WriteSeconds)
	}
	if r.Unobserved {
		fmt.Fprintln(to, "  PostgreSQL was not observed throughout, so locks and rewrites may be missing")
	}
	for _, c := range r.Checks {
		fmt.Fprintf(to, "  the rollback of %s %s, judged by %s\n", c.Service, outcome[c.Failed], strings.Join(c.Checked, ", "))
	}
	if r.Why != "" {
		fmt.Fprintln(to, " ", r.Why)
	}
	if r.Logs != "" {
		fmt.Fprintf(to, "  to see the output, run `gitswarm logs %s`\n", r.Logs)
	}
}
