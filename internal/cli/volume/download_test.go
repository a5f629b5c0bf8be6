package volume

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCorruptDownloadKeepsExistingFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "shop.sql")
	if err := os.WriteFile(name, []byte("yesterday"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := writeOutput(name, nil, func(w io.Writer) error {
		_, err := copyVerified(w, strings.NewReader("rows"), "sha256:00")
		return err
	})
	content, _ := os.ReadFile(name)
	files, _ := filepath.Glob(name + "*")
	if err == nil || string(content) != "yesterday" || len(files) != 1 {
		t.Errorf("got error %v, content %q and files %v; want an error and only the earlier file", err, content, files)
	}
}
