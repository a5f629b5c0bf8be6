package logtext

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/logcursor"
)

func TestLinesKeepTheirBytesAndStayWhole(t *testing.T) {
	var out strings.Builder
	p := Printer{Out: &out, Colour: func(_, text string) string { return text }, Cursor: logcursor.NewStream(time.Time{}, -1, time.Now())}
	for _, line := range []control.LogLine{
		{Task: "shop/a", At: time.Unix(9, 0), Text: "M\uFFFDller", Raw: []byte("M\xfcller")},
		{Task: "shop/a", At: time.Unix(2, 0), Text: "clock set back\x00\r"},
		{Task: "shop/a", At: time.Unix(3, 0), Text: "gr\uFFFD", Raw: []byte("gr\xc3"), Partial: true},
		{Task: "shop/b", At: time.Unix(3, 0), Text: "between"},
		{Task: "shop/a", At: time.Unix(3, 0), Text: "\uFFFDn", Raw: []byte("\xbcn")},
		{Task: "shop/b", At: time.Unix(4, 0), Text: "cut off", Partial: true},
	} {
		data, _ := json.Marshal(line)
		if err := p.Print(data); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(); err != nil {
		t.Fatal(err)
	}
	if want := "a | M\xfcller\na | clock set back\x00\r\nb | between\na | grün\nb | cut off\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
