package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const pointerText = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a214614ab2935c943f9e0ff69d22eadbb8f32b1258daaa5e2ca24d17e2393\nsize 12345\n"

const mounting = "services: {web: {image: web, configs: [cert], secrets: [key], volumes: ['./conf:/conf:ro']}}\nconfigs: {cert: {file: cert.pem}}\nsecrets: {key: {file: key}}\n"

func TestFilesWithoutTheirContentAreRefusedByName(t *testing.T) {
	tree := treeOf(mounting)
	tree.add("shop/cert.pem", []byte(pointerText))
	tree.add("shop/key", []byte("\x00GITCRYPT\x00\x01\x02"))
	tree.add("shop/conf/b", []byte("version 1\n"))
	_, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	const want = "shop/compose.yaml:2: configs.cert.file: shop/cert.pem is a Git LFS pointer whose content has not been fetched; run `git lfs pull`\n" +
		"shop/compose.yaml:3: secrets.key.file: shop/key is encrypted by git-crypt, and the cluster does not have the key; take it out of git-crypt, and encrypt it with `gitswarm secret encrypt` instead"
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}

	tree = treeOf("services: {web: {image: web}}\n")
	tree.add("shop/.env", []byte(pointerText))
	if _, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"}); err == nil || !strings.Contains(err.Error(), "shop/.env is a Git LFS pointer") {
		t.Errorf("an env file: %v", err)
	}
}

func TestValidateSaysWhatItCannotLookAt(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"shop/compose.yaml": mounting, "shop/cert.pem": pointerText, "shop/key": "\x00GITCRYPT\x00" + strings.Repeat("x", 5000), "shop/conf/a": "a",
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	report, err := Validate(t.Context(), Limits{}, FromDir(root), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"warned   shop/compose.yaml:2: configs.cert.file: shop/cert.pem is in Git LFS", "refused  shop/compose.yaml:3: secrets.key.file: shop/key is encrypted by git-crypt"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("no %q in\n%s", want, report)
		}
	}
}

// TestFilesThatNobodyDecryptsAreNamed: some programs want them so.
func TestFilesThatNobodyDecryptsAreNamed(t *testing.T) {
	for head, program := range map[string]string{
		"$ANSIBLE_VAULT;1.1;AES256\n6433": "ansible-vault", "-----BEGIN PGP MESSAGE-----\n\nhQ": "PGP", "U2FsdGVkX18yMDE": "OpenSSL or transcrypt",
	} {
		tree := treeOf("services: {web: {image: web, secrets: [key]}}\nsecrets: {key: {file: key}}\n")
		tree.add("shop/key", []byte(head))
		loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
		if err != nil || len(loaded.Findings) != 1 || !strings.HasPrefix(FindingText(loaded.Findings[0]), "shop/compose.yaml:2: secrets.key.file: shop/key is encrypted by "+program+" and") {
			t.Errorf("%s: %v, %v", program, loaded.Findings, err)
		}
	}
}

func TestNamesInOtherEncodingsHarmNobodyElse(t *testing.T) {
	tree := treeOf("services: {web: {image: web, volumes: ['./conf:/conf:ro']}}\n")
	tree.add("shop/M\xfcller.txt", []byte("a"))
	tree.add("shop/conf/a", []byte("a"))
	if _, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"}); err != nil {
		t.Errorf("a file beside the stack: %v", err)
	}
	tree.add("shop/conf/M\xfcller.txt", []byte("a"))
	if _, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"}); err != nil {
		t.Errorf("a file that a container would get: %v", err)
	}
}
