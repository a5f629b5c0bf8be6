package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// restoreFile restores a volume from a downloaded backup, or from standard input if the name is "-".
func restoreFile(ctx context.Context, a *cli.App, request restoreRequest, name string) error {
	content, err := openInput(a, name)
	if err != nil {
		return err
	}
	defer content.Close()
	client, err := a.Client()
	if err != nil {
		return err
	}
	var before []status.VolumeCopy
	_ = client.Get(ctx, "/v1/volumes/copies", url.Values{"volume": {request.Volume}}, &before) // only for the advice; the upload reports any error
	query := url.Values{
		"volume": {request.Volume}, "skip_verify": {strconv.FormatBool(request.SkipVerify)}, "skip_pre_start": {strconv.FormatBool(request.SkipPreStart)},
	}
	for key, value := range map[string]string{"node": request.Node, "replicas": request.Replicas} {
		if value != "" {
			query.Set(key, value)
		}
	}
	fmt.Fprintf(a.Stderr, "restoring %s from %s\n", request.Volume, cli.Pick(name == "-", "standard input", name))
	var restore status.Restore
	if err := client.Call(ctx, http.MethodPost, "/v1/volumes/restores/file", query, content, "application/octet-stream", &restore); err != nil {
		return err
	}
	if restore, err = finishRestore(ctx, a, client, "restore", restore); err != nil {
		return err
	}
	return a.Show(restore, func(bool) { showRestored(ctx, a, restore, replacedNode(before, restore)) })
}

func openInput(a *cli.App, name string) (io.ReadCloser, error) {
	if name == "-" {
		if cli.IsTerminal(a.Stdin) {
			return nil, errors.New("standard input is a terminal; redirect it, or pass --file PATH")
		}
		return io.NopCloser(a.Stdin), nil
	}
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return nil, fmt.Errorf("%s is a directory; pass a file from `gitswarm backup download`", name)
	}
	return os.Open(name)
}

// replacedNode returns the node whose intact data a restore has set aside, given the copies from before.
func replacedNode(before []status.VolumeCopy, restore status.Restore) string {
	for _, c := range before {
		concerned := restore.Replicas == "" || swarm.SlotSet(c.Replicas).Overlaps(swarm.SlotSet(restore.Replicas))
		if concerned && c.Kind == string(copies.Live) && c.Reachable && c.Defect == "" {
			return c.Hostname
		}
	}
	return ""
}
