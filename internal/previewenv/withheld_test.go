package previewenv

import "testing"

func TestOnlyDataThatThePreviewHasCountsAsWithheld(t *testing.T) {
	db, uploads := Volume{State: Seeded, From: "shop/db"}, Volume{State: Seeded, From: "shop/uploads"}
	refused := Volume{State: Empty, From: "shop/db", Reason: "it needs a grant"}
	for name, tt := range map[string]struct {
		preview, rehearsal []Volume
		want               int
	}{
		"one of two is refused": {[]Volume{db, uploads}, []Volume{refused, uploads}, 1},
		"renamed and refused":   {[]Volume{{State: Seeded, From: "shop/old"}}, []Volume{refused}, 1},
		"never granted":         {[]Volume{refused, uploads}, []Volume{refused, uploads}, 0},
		"no counterpart":        {[]Volume{db}, []Volume{{State: Empty}}, 0},
	} {
		if got := (Data{Volumes: tt.rehearsal}).Withheld(Data{Volumes: tt.preview}); len(got) != tt.want {
			t.Errorf("%s: got %+v, want %d", name, got, tt.want)
		}
	}
}
