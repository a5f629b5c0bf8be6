package lab

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
)

// CopyShop copies examples/shop to dir, and replaces its public images with the lab's. The lab's base
// image already has the library that the Dockerfile would download.
func (c *Cluster) CopyShop(ctx context.Context, dir string) error {
	example, err := Example(ctx, "shop")
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(example)); err != nil {
		return err
	}
	for _, edit := range []struct{ file, pattern, replacement string }{
		{"compose.yaml", `image: .*`, "image: " + c.Registry + "/postgres:debian"},
		{"web/Dockerfile", `FROM .*`, "FROM " + c.Registry + "/guestbook:debian\nENTRYPOINT []"},
		{"web/Dockerfile", `RUN pip .*`, `RUN python3 -c "import psycopg2"`},
	} {
		name := filepath.Join(dir, edit.file)
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(name, regexp.MustCompile(edit.pattern).ReplaceAll(text, []byte(edit.replacement)), 0o644); err != nil {
			return err
		}
	}
	return c.PushSoftware(ctx, "postgres", "guestbook")
}

// ConfigureDaemon lets `gitswarm up` start the host's daemon. It returns the environment variable with
// which that daemon trusts the lab's registry.
func (h *Host) ConfigureDaemon() (env string, err error) {
	if err := h.IsolateFilesystem(); err != nil {
		return "", err
	}
	const script = `mkdir -p /etc/gitswarm && echo "data_dir: $0" >/etc/gitswarm/gitswarm.yaml`
	return "SSL_CERT_FILE=" + h.cluster.ca, h.box.do("sh", "-c", script, h.data())
}
