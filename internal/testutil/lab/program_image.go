package lab

import (
	"context"
	"path"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// PushProgram builds a command of this module, such as "./test/demo/preview/portal", and pushes an image
// that runs it.
func (l *Lab) PushProgram(ctx context.Context, reference, pkg string) error {
	root, err := ModuleRoot(ctx)
	if err != nil {
		return err
	}
	program := filepath.Join(l.Dir, "bin", path.Base(pkg))
	if err := runIn(ctx, root, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", program, pkg); err != nil {
		return err
	}
	return push(program, l.Registry, remote.DefaultTransport, reference, v1.Config{Entrypoint: []string{"/app"}})
}
