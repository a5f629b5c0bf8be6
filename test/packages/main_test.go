//go:build packages

package packages

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

var (
	before = flag.String("before", "", "the `version` or commit whose package is installed first and then upgraded")
	keep   = flag.String("keep", "", "a `directory` that caches the packages between runs, by commit")
)

// built holds the package directories of HEAD and of an earlier commit.
var built struct{ current, before string }

// shared provides the images and the network for all tests.
var shared *lab.Cluster

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	flag.Parse()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "test packages:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // cancellation triggers cleanup
	l, err := lab.New(ctx, os.Stderr)
	if err != nil {
		return 1, err
	}
	l.WipeWhen(ctx)
	defer func() {
		if closeErr := l.Close(); err == nil {
			err = closeErr
		}
	}()
	if shared, err = l.NewCluster(0); err != nil {
		return 1, err
	}
	defer func() {
		if closeErr := shared.Close(); err == nil {
			err = closeErr
		}
	}()
	for _, tag := range []string{"v1", "v2"} {
		if err := shared.PushApp(tag); err != nil {
			return 1, err
		}
	}
	if built.current, err = packagesOf(ctx, l.Dir, "HEAD", runtime.GOARCH); err != nil {
		return 1, err
	}
	if built.before, err = packagesOf(ctx, l.Dir, *before, runtime.GOARCH); err != nil {
		return 1, err
	}
	return m.Run(), nil
}

// packagesOf builds the packages of a release or a commit, and returns the directory that holds them.
func packagesOf(ctx context.Context, dir, commit, arch string) (out string, err error) {
	id, err := command(ctx, root, "scripts/release-commit", commit)
	if err != nil {
		return "", err
	}
	out = filepath.Join(dir, "packages-"+id, arch)
	if *keep != "" {
		out = filepath.Join(*keep, id, arch)
	}
	if _, err := os.Stat(filepath.Join(out, "SHA256SUMS")); err == nil {
		return out, nil
	}
	return out, makePackages(ctx, filepath.Join(dir, "tree-"+id), id, arch, out)
}

// makePackages checks out a commit in a temporary directory and writes its packages to the output
// directory.
func makePackages(ctx context.Context, tree, commit, arch, out string) error {
	defer os.RemoveAll(tree)
	if err := clone(ctx, tree, commit); err != nil {
		return err
	}
	_, err := command(ctx, tree, "env", "GOARCH="+arch, "scripts/packages", out)
	return err
}

// clone checks out commit in a new clone at tree.
func clone(ctx context.Context, tree, commit string) error {
	if _, err := command(ctx, root, "git", "clone", "--quiet", "--shared", "--no-checkout", ".", tree); err != nil {
		return err
	}
	_, err := command(ctx, tree, "git", "checkout", "--quiet", "--detach", commit)
	return err
}

const root = "../.."

func command(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	text, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, text)
	}
	return strings.TrimSpace(string(text)), nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect fails the test unless text contains all parts.
func expect(t *testing.T, desc, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s: output does not contain %q:\n%s", desc, part, text)
		}
	}
}
