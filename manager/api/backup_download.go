package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) backupDownloadRoute(to router) {
	op := reading("download-volume-backup", "/v1/volumes/backups/download", "Download a volume backup")
	op.Responses = map[string]*huma.Response{"200": {
		Description: "the dump, or a zstd-compressed tar archive; the connection is aborted if the backup is corrupt",
		Content:     map[string]*huma.MediaType{"application/octet-stream": {}},
	}}
	add(to, op, s.downloadBackup)
}

func (s *Server) downloadBackup(ctx context.Context, in *struct {
	Volume string `query:"volume" required:"true" maxLength:"512" doc:"STACK/VOLUME"`
	Backup string `query:"backup" maxLength:"64" doc:"backup ID; defaults to the latest successful backup"`
}) (*huma.StreamResponse, error) {
	if copies.IsWindow(in.Backup) {
		return nil, Conflict(in.Backup+" is a continuous backup, which is not a single file",
			fmt.Sprintf("to get a dump of one of its moments, run `gitswarm volume open %s --at TIME -- pg_dumpall -U USER > FILE`", in.Volume))
	}
	backup, content, err := s.backups().OpenBackup(ctx, s.volumeID(in.Volume), in.Backup)
	if err != nil {
		return nil, NotFound(err.Error(), "")
	}
	buffered := bufio.NewReader(content)
	if _, err := buffered.Peek(1); err != nil && !errors.Is(err, io.EOF) { // the last chance to respond with an error
		content.Close()
		return nil, Conflict(fmt.Sprintf("read backup %s of volume %s: %v", backup.ID, in.Volume, s.withHostnames(err)), "")
	}
	s.Log.Info("downloading volume backup", "volume", backup.Volume, "backup", backup.ID, "by", access.By(ctx))
	return &huma.StreamResponse{Body: func(stream huma.Context) {
		defer content.Close()
		stream.SetHeader("Content-Type", "application/octet-stream")
		stream.SetHeader("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": backupFileName(backup)}))
		stream.SetHeader(BackupIDHeader, backup.ID)
		if backup.Digest != "" {
			stream.SetHeader(BackupDigestHeader, string(backup.Digest))
		}
		if _, err := io.Copy(stream.BodyWriter(), buffered); err != nil {
			s.Log.Warn("failed to send volume backup", "volume", backup.Volume, "backup", backup.ID, "err", err)
			_ = http.NewResponseController(stream.BodyWriter().(http.ResponseWriter)).Flush() // a proxy retries a request without a response
			panic(http.ErrAbortHandler)                                                       // no client may take the body for complete
		}
	}}, nil
}

func backupFileName(backup swarm.Backup) string {
	name := strings.ReplaceAll(backup.Volume.Shown(), "/", "-") + "-" + backup.ID
	if backup.Files {
		return name + ".tar.zst"
	}
	return name + ".dump"
}
