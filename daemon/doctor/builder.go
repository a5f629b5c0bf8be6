package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/gitswarm/gitswarm/nodeagent"
)

// checkBuilder only warns, because a node without a builder still runs every image.
func checkBuilder(ctx context.Context) Finding {
	path, err := nodeagent.CheckBuilder(ctx)
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		return Warn("run it again with sudo", "loop devices were not tested")
	}
	if err != nil {
		return Warn("", "this node cannot build images: %v", err)
	}
	return Pass("%s", path)
}

// CanBuild returns the reason why this host cannot build images, or nil.
func CanBuild(ctx context.Context) error {
	_, err := nodeagent.CheckBuilder(ctx)
	return err
}
