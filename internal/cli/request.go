package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/control"
)

// Get calls Client.Get on a new client. Like Post and Call, it is for a single request. A command
// that sends several should keep one Client, which reuses its connection and warns only once.
func (a *App) Get(ctx context.Context, path string, query url.Values, out any) error {
	return a.Call(ctx, http.MethodGet, path, query, nil, "", out)
}

// Post calls Client.Post on a new client.
func (a *App) Post(ctx context.Context, path string, in, out any) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	return client.Post(ctx, path, in, out)
}

// Call calls Client.Call on a new client.
func (a *App) Call(ctx context.Context, method, path string, query url.Values, in io.Reader, kind string, out any) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	return client.Call(ctx, method, path, query, in, kind, out)
}

// List fetches an API path from the daemon, decodes the response, and prints it with Show.
func (a *App) List(cmd *cobra.Command, path string, into any, text func(wide bool)) error {
	if err := a.Get(cmd.Context(), path, nil, into); err != nil {
		return err
	}
	return a.Show(into, text)
}

// ShowDone prints the result of an action with Show.
func (a *App) ShowDone(done control.Done) error {
	return a.Show(done, func(bool) { fmt.Fprintln(a.Stdout, done.Text) })
}

// PostAndShow posts a request as JSON and prints the result.
func PostAndShow(a *App, cmd *cobra.Command, path string, request any) error {
	var done control.Done
	if err := a.Post(cmd.Context(), path, request, &done); err != nil {
		return err
	}
	return a.ShowDone(done)
}

// CallAndShow sends a request without a body and prints the result.
func CallAndShow(a *App, cmd *cobra.Command, method, path string, query url.Values) error {
	var done control.Done
	if err := a.Call(cmd.Context(), method, path, query, nil, "", &done); err != nil {
		return err
	}
	return a.ShowDone(done)
}
