package editdistance

import (
	"strings"
	"testing"
)

func TestNearestFindsTyposButNotOtherWords(t *testing.T) {
	candidates := []string{"shop", "shop-staging", "shop/web", "shop/db", "shop/db-data", "w2", "w1", "w1"}
	for name, want := range map[string]string{
		"shpo": "shop", "SHOP": "shop", "sho": "shop", "staging": "shop-staging", "shpo/wbe": "shop/web", "shop.web": "shop/web",
		"shop/data": "shop/db-data", "w3": "w1 w2", "nope": "", "shop/api": "", "blog/web": "", "": "",
	} {
		if got := strings.Join(Nearest(name, candidates), " "); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
