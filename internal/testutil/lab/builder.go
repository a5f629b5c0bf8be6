package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/gitswarm/gitswarm/internal/buildproto"
)

// InstallBuilder puts gitswarm-builder next to the lab's gitswarm, unless one is there. Only tests
// that build images call it, because compiling BuildKit takes minutes the first time.
func (l *Lab) InstallBuilder(ctx context.Context) error {
	_, err := CompileBuilder(ctx, filepath.Dir(l.Bin))
	return err
}

// CompileBuilder is InstallBuilder for tests without a lab. It returns the binary's path in dir.
func CompileBuilder(ctx context.Context, dir string) (string, error) {
	binary := filepath.Join(dir, buildproto.Binary)
	compiling.Lock()
	defer compiling.Unlock()
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if isPrebuilt(buildproto.Binary) {
		return binary, copyPrebuilt(ctx, dir, buildproto.Binary)
	}
	root, err := ModuleRoot(ctx)
	if err != nil {
		return "", err
	}
	err = runIn(ctx, filepath.Join(root, "builder"),
		"env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", binary, "./cmd/gitswarm-builder")
	if err != nil {
		return "", fmt.Errorf("build %s: %w", buildproto.Binary, err)
	}
	return binary, nil
}

// compiling is needed because forks of a lab share their binaries.
var compiling sync.Mutex
