package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// prebuiltEnv holds the absolute path of a directory with gitswarm, gitswarm-client, gitswarm-shim,
// app and optionally gitswarm-builder. Labs then use those instead of running the go command.
const prebuiltEnv = "GITSWARM_LAB_BIN"

func isPrebuilt(name string) bool {
	dir := os.Getenv(prebuiltEnv)
	_, err := os.Stat(filepath.Join(dir, name))
	return dir != "" && err == nil
}

// copyPrebuilt copies programs into dir, where their path marks their processes as the lab's. It runs
// cp, because a concurrent fork would inherit a file that this process writes, causing ETXTBSY.
func copyPrebuilt(ctx context.Context, dir string, names ...string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := runIn(ctx, os.Getenv(prebuiltEnv), "cp", slices.Concat(names, []string{dir})...); err != nil {
		return fmt.Errorf("copy programs from %s: %w", prebuiltEnv, err)
	}
	return nil
}
