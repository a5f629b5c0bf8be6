package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnusablePagesAreRefusedWithTheirPosition(t *testing.T) {
	w := newWorker(t)
	var many []string
	for i := range maxPages + 1 {
		many = append(many, fmt.Sprintf("error_page: %d.html", i))
	}
	for options, want := range map[string]string{
		"error_page: missing.html":                          MissingFile,
		"maintenance: {enabled: false, file: missing.html}": MissingFile,
		"error_page: large.html":                            "256",
		"error_page: empty.html":                            "is empty",
		"error_page: ../../page.html":                       "repository",
		"error_page: key.age":                               "would show it to anyone",
		strings.Join(many, "}, {host: a.org, "):             "more than 16",
	} {
		tree := treeOf("services:\n  web:\n    image: web\n    x-gitswarm: {http: [{host: a.org, " + options + "}]}\n")
		tree.add("shop/large.html", make([]byte, maxPageBytes+1))
		tree.add("shop/empty.html", []byte{})
		tree.add("shop/key.age", sopsFixture(t, "encrypted/armored.age"))
		for i := range many {
			tree.add(fmt.Sprintf("shop/%d.html", i), []byte("page"))
		}
		_, err := w.load(t.Context(), withKey(t, tree, "key.txt"), Project{Dir: "shop"})
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "shop/compose.yaml:4: ") || !strings.Contains(got, want) {
			t.Errorf("%.60s: got %v, want %q", options, err, want)
		}
	}
}
