package dispatcher

import (
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewAccess returns what the reverse proxy needs to admit visitors to a preview.
func previewAccess(*store.View, previewenv.Preview) swarm.PreviewAccess { return swarm.PreviewAccess{} }
