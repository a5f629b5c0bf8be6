package compose

import (
	"strings"
	"testing"
)

func TestEncryptedValuesReachABuildOnlyAsSecrets(t *testing.T) {
	w := newWorker(t)
	for services, refused := range map[string]bool{
		`web: {build: {args: {A: "x${TOKEN}"}}}`:                                             true,
		`web: {build: {args: [TOKEN]}}`:                                                      true,
		`web: {build: {args: {TOKEN: }}}`:                                                    true,
		`web: {build: {args: ["A=$PIN"]}}`:                                                   true,
		`web: {build: {labels: {a: $TOKEN}}}`:                                                true,
		`web: {build: {dockerfile_inline: "RUN echo $TOKEN"}}`:                               true,
		`a: {profiles: [x], build: {args: [TOKEN]}}, web: {extends: a, profiles: !reset []}`: true,
		`web: {image: web, build: {args: [TOKEN]}}`:                                          false,
		`web: {build: {args: {MODE: production}}, environment: [MODE, TOKEN]}`:               false,
		`web: {build: {secrets: [token]}}`:                                                   false,
	} {
		tree := withKey(t, treeOf("services: {"+services+"}\nsecrets: {token: {environment: TOKEN}}\n"), "key.txt")
		tree.add("shop/Dockerfile", []byte("FROM scratch\n"))
		tree.add("shop/.env", ageEncrypt(t, tree.key, "TOKEN=hunter2\nPIN=42\nMODE=production\n"))
		_, err := w.load(t.Context(), tree, Project{Dir: "shop"})
		if (err != nil) != refused || refused && (!strings.Contains(err.Error(), "build.secrets") || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: got %v, want refused = %t", services, err, refused)
		}
	}
}

func TestBuildArgsOfAnEncryptedComposeFileAreRefused(t *testing.T) {
	tree := withKey(t, memory{}, "key.txt")
	tree.add("shop/Dockerfile", []byte("FROM scratch\n"))
	tree.add("shop/compose.yaml", ageEncrypt(t, tree.key, "services: {web: {build: {args: [TOKEN=hunter2]}}}\n"))
	if _, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"}); err == nil || !strings.Contains(err.Error(), "build.secrets") {
		t.Errorf("got %v, want a refusal that suggests build.secrets", err)
	}
}
