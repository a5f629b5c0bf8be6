package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEABKeyIsNeverShown(t *testing.T) {
	const key = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3I"
	w := settled(t, map[string]string{"shop/compose.yaml": "services: {web: {image: \"REGISTRY/app:v1\", deploy: {replicas: 0}}}\n"})
	file := filepath.Join(t.TempDir(), "eab.key")
	must(t, os.WriteFile(file, []byte(key+"=\r\n"), 0o600))
	set := []string{"cluster", "set", "--acme-url", "https://" + freeAddress(t), "--acme-eab-key-id", "kid-1"}
	output := w.run(1, set...) + w.run(1, append(set, "--acme-eab-hmac-key", key)...) +
		w.run(0, append(set, "--acme-eab-hmac-key", file)...) + w.run(0, "cluster", "inspect", "-o", "json") + w.run(0, "events")
	expect(t, "the output", output, "needs both", "file not found", "acme-eab-key-id: not set → kid-1", `"acmeEabKeyId": "kid-1"`)
	if strings.Contains(output, key) {
		t.Errorf("the HMAC key is shown:\n%s", output)
	}
}
