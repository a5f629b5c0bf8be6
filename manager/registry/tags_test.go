package registry

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
)

func TestListsTagsOfALargeRepositoryOnGoogleCloud(t *testing.T) {
	s := newServer(t)
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v2/" {
			return
		}
		const details = `{"mediaType":"application/vnd.oci.image.manifest.v1+json","tag":[],"imageSizeBytes":"1234567",` +
			`"timeCreatedMs":"1700000000000","timeUploadedMs":"1700000000000"}`
		fmt.Fprint(w, `{"child":[],"manifest":{`)
		for i := range 40_000 {
			fmt.Fprintf(w, `"sha256:%064x":%s,`, i+1, details)
		}
		fmt.Fprintf(w, `"sha256:%064x":%s},"name":"web","tags":["1.0","1.1"]}`, 0, details)
	})
	s.wrap.Store(&answer)
	tags, _, err := newClient(t, Config{}).Tags(t.Context(), s.host()+"/web:1.0")
	if err != nil || !slices.Equal(tags, []string{"1.0", "1.1"}) {
		t.Errorf("got %v, %v", tags, err)
	}
}
