package builds

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/buildproto"
)

func TestLogKeepsItsEndInWholeLines(t *testing.T) {
	log := newLog()
	for i := range 5000 {
		log.output(buildproto.Log{Step: 1, Text: fmt.Sprintf("%1000d\n", i)})
	}
	log.close()
	var out strings.Builder
	must(t, log.copyTo(t.Context(), &out, true))
	text, marked := strings.CutPrefix(out.String(), omittedLines+"#1 ")
	if !marked || len(text) > maxLog || !strings.HasSuffix(text, " 4999\n") {
		t.Errorf("got %d bytes, beginning with %.50q", len(text), text)
	}
}
