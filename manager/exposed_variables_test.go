package manager

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestOnlyValuesInPublicKeysAreRevealed(t *testing.T) {
	s := siteWithVariables(t)
	s.changeVariables(control.VariablesRequest{Set: map[string]string{"TAG": "2", "UNUSED": "x"}, Expose: []string{"UNUSED"}})
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("$TAG", withPassword)})
	expect := func(want string) {
		t.Helper()
		if values, err := s.manager.ExposedVariables(t.Context(), "shop"); err != nil || fmt.Sprint(values) != want {
			t.Errorf("got %v and error %v, want %s", values, err, want)
		}
	}
	expect("map[PASSWORD:<PASSWORD> TAG:2 UNUSED:<UNUSED>]")
	secret := control.VariablesRequest{Set: map[string]string{"TAG": "db://ana:secret@db"}}
	_, err := s.manager.putVariables(t.Context(), "shop", secret, "ana") // it stays stored until it is refused
	must(t, err)
	expect("map[PASSWORD:<PASSWORD> TAG:<TAG> UNUSED:<UNUSED>]")
}
