package image

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/imagearchive"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxRounds = 7

// upload is one run of `image push`.
type upload struct {
	client   *cli.Client
	progress io.Writer
	name     string
	image    imagearchive.Image
	uploaded int64
}

type pushResult struct {
	control.PushedImage
	Uploaded int64 `json:"uploaded"` // bytes, before compression for the transfer
}

// run asks which blobs are missing and sends them, until none are. After the failure of a
// connection, a leader or a node, the next round sends what is still missing.
func (u *upload) run(ctx context.Context) (pushResult, error) {
	for round := 1; ; round++ {
		var state control.PushedImage
		err := u.client.Post(ctx, "/v1/images/pushed", control.ImagePush{Name: u.name, Manifests: u.image.Manifests}, &state)
		switch {
		case err == nil && len(state.Missing) == 0:
			return pushResult{state, u.uploaded}, nil
		case round == 1 && errors.Is(err, cli.ErrUnreachable):
			return pushResult{}, err
		case round == maxRounds:
			return pushResult{}, errors.Join(errors.New("the upload is incomplete; run the command again to continue it"), err)
		case err == nil:
			err = u.sendAll(ctx, state.Missing)
		}
		if err == nil {
			continue
		}
		if !retryable(err) {
			return pushResult{}, err
		}
		fmt.Fprintln(u.progress, "retrying:", err)
		if err := sleep.For(ctx, time.Duration(round)*time.Second); err != nil {
			return pushResult{}, err
		}
	}
}

func retryable(err error) bool {
	failed, ok := errors.AsType[*failure.Failure](err)
	return errors.Is(err, cli.ErrUnreachable) || ok && failed.Status >= http.StatusBadGateway
}

func (u *upload) sendAll(ctx context.Context, missing []swarm.Digest) error {
	for _, digest := range missing {
		blob, found := u.image.Blobs[string(digest)]
		if !found {
			return fmt.Errorf("the cluster asks for %s, which is not part of the image", digest)
		}
		fmt.Fprintf(u.progress, "uploading %.19s (%s)\n", digest, bytesize.Text(blob.Open().Size()))
		if err := u.send(ctx, digest, blob); err != nil {
			return err
		}
	}
	return nil
}

func (u *upload) send(ctx context.Context, digest swarm.Digest, blob imagearchive.Blob) error {
	content := blob.Open()
	var body io.Reader = content
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	if !blob.Compressed() {
		reader, writer := io.Pipe()
		defer reader.Close() // ends the goroutine
		go func() { writer.CloseWithError(compress(writer, content)) }()
		body = reader
		header.Set("Content-Encoding", "gzip")
	}
	query := url.Values{"name": {u.name}, "size": {strconv.FormatInt(content.Size(), 10)}}
	response, err := u.client.Send(ctx, http.MethodPost, "/v1/images/blobs/"+string(digest), query, body, header)
	if err != nil {
		return fmt.Errorf("upload %.19s: %w", digest, err)
	}
	u.uploaded += content.Size()
	return response.Body.Close()
}

func compress(to io.Writer, from io.Reader) error {
	buffered := bufio.NewWriterSize(to, 64<<10) // each write becomes an HTTP chunk
	zip, err := gzip.NewWriterLevel(buffered, gzip.BestSpeed)
	if err != nil {
		return err
	}
	if _, err := io.Copy(zip, from); err != nil {
		return err
	}
	return errors.Join(zip.Close(), buffered.Flush())
}
