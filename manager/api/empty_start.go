package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// confirmEmpty handles the abandonment of a volume whose replicas have no data to give up, and are held
// by other copies or by a bucket that cannot be read. It returns "" for any other volume.
func (s *Server) confirmEmpty(ctx context.Context, request volumeBody) (text string, err error) {
	if request.Node != "" {
		return "", nil
	}
	id, unread := s.volumeID(request.Volume), false
	hasData := func(v swarm.KeptVolume) bool { return v.ID == id && v.Current() }
	if strings.Contains(request.Volume, "/") && !slices.ContainsFunc(s.View().Volumes(), hasData) {
		unread = s.backups().RefreshTargets(ctx, id) != nil
	}
	slots, held := s.snapshot(ctx).AwaitsRestore(id)
	if !held && !unread {
		return "", nil
	}
	if err := s.volumes().AbandonCopies(ctx, id, slots, access.By(ctx)); err != nil {
		return "", err
	}
	who := "its replicas"
	if slots != "" {
		who = volumeslots.Describe(slots)
	}
	return fmt.Sprintf("abandoned volume %[1]s: %[2]s may start with an EMPTY volume; `gitswarm volume inspect %[1]s` lists the copies, which are kept",
		s.volumeName(id), who), nil
}
