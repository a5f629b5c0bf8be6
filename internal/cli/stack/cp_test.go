package stack

import (
	"io"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestCopyPathsAreLocalUnlessTheyStartWithATarget(t *testing.T) {
	for arg, want := range map[string]string{
		"shop/web.2:/a:b": "shop/web.2|/a:b", "shop:etc": "shop|etc", "./a:b": "|./a:b", "/a:b": "|/a:b", ":a": "|:a", "-": "|-", "": "|",
	} {
		if target, path := splitCopyPath(arg); target+"|"+path != want {
			t.Errorf("%q: target %q, path %q", arg, target, path)
		}
	}
}

func TestCopyExplainsPathsThatItCannotUse(t *testing.T) {
	for args, want := range map[string]string{
		"shop/web:/a /dev/stdout":    "tar -xO",
		"shop/web:/a /dev/fd/1":      "tar -xO",
		"db-22:34.sql shop/web:/tmp": "with ./",
	} {
		cmd := cpCommand(&cli.App{Host: "unix://" + t.TempDir() + "/none", Stdout: io.Discard, Stderr: io.Discard})
		cmd.SetContext(t.Context())
		if err := cmd.RunE(cmd, strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("cp %s: got %v, want %q", args, err, want)
		}
	}
}
