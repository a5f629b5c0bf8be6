package doctor

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/buildproto"
)

// checkBuilder only warns, because a node without a builder still runs every image.
func checkBuilder(ctx context.Context) Finding {
	path, err := buildproto.Find()
	if err == nil {
		err = buildproto.Check(ctx, path)
	}
	if err != nil {
		return Warn("", "this node cannot build images: %v", err)
	}
	return Pass("%s", path)
}
