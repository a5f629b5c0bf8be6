package imagepush

import (
	"fmt"
	"strings"
	"testing"
)

func TestNamesCannotReferToRegistriesOrBuilds(t *testing.T) {
	for _, name := range []string{"shop/web:V1.5", "gitswarm.internal/shop/web:V1.5"} {
		if to, err := parseName(name); err != nil || to.stack != "shop" || to.String() != "gitswarm.internal/shop/web:V1.5" {
			t.Errorf("%s: got %v, %v", name, to, err)
		}
	}
	for _, name := range []string{
		"", "nginx:1", "docker.io/nginx:1", "host:5000/web", "build/shop/web:1", "shop/../blog/web", "Shop/web", "shop/web:",
		"shop/web:1@sha256:" + strings.Repeat("0", 64),
	} {
		if to, err := parseName(name); err == nil {
			t.Errorf("%q was accepted as %v", name, to)
		}
	}
}

func TestAnUploadMustIncludeAllOfItsManifests(t *testing.T) {
	ref := func(content, more string) string {
		return fmt.Sprintf(`{"digest": %q, "size": %d%s}`, describe([]byte(content)).Digest, len(content), more)
	}
	image := func(layers string) string { return `{"config": ` + ref("config", "") + `, "layers": [` + layers + `]}` }
	index := func(manifest string) string { return `{"manifests": [` + ref(manifest, "") + `]}` }
	own, other := image(ref("a", "")+","+ref("a", "")), image(ref("b", ""))
	for _, c := range []struct {
		want      string
		manifests []string
	}{
		{"2 <nil>", []string{own}},
		{"2 <nil>", []string{index(own), own}},
		{"0 layers", nil},
		{"expected an image manifest", []string{index(other)}},
		{"does not list", []string{index(other), own}},
		{"expected an image manifest", []string{index(index(other)), index(other)}},
		{"not a layer", []string{image(ref(other, `, "mediaType": "application/vnd.oci.image.manifest.v1+json"`))}},
		{"external URL", []string{image(ref("a", `, "urls": ["https://example.org"]`))}},
		{"not a SHA-256 digest", []string{image(`{"digest": "sha256:../x"}`)}},
	} {
		var manifests [][]byte
		for _, text := range c.manifests {
			manifests = append(manifests, []byte(text))
		}
		if blobs, err := blobsOf(manifests); !strings.Contains(fmt.Sprint(len(blobs), err), c.want) {
			t.Errorf("%s: got %v, %v; want %s", c.manifests, blobs, err, c.want)
		}
	}
}
