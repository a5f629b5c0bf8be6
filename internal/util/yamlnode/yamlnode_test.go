package yamlnode

import (
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestOnlyResolveFollowsAliases(t *testing.T) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte("base: &base {image: web}\nalias: *base\nmerged: {<<: *base}\nlist: [image, web]\n"), &document); err != nil {
		t.Fatal(err)
	}
	top := document.Content[0]
	base := Lookup(top, "base")
	if image := Lookup(base, "image"); image == nil || image.Value != "web" {
		t.Fatalf("base.image = %v, want web", image)
	}
	if Resolve(Lookup(top, "alias")) != base || Resolve(base) != base || Resolve(nil) != nil {
		t.Error("Resolve must return the target of an alias and any other node unchanged")
	}
	for _, key := range []string{"alias", "merged", "list", "missing"} {
		if got := Lookup(Lookup(top, key), "image"); got != nil {
			t.Errorf("%s.image = %v, want nil", key, got)
		}
	}
}
