package api

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOutputKeepsItsBytesInJSON(t *testing.T) {
	written := "M\xfcller\r\n\n\x00\xff\nx" + strings.Repeat("ü", maxBuildLogLine) + "\n"
	var got bytes.Buffer
	produce := func(w io.Writer) error { _, err := io.WriteString(w, written); return err }
	err := eachLine(produce, func(text []byte, part bool) error {
		var line LogLine
		data, _ := json.Marshal(formatLine(swarm.LogLine{Text: text, Part: part}))
		err := json.Unmarshal(data, &line)
		if valid := utf8.Valid(text); valid != (line.Raw == nil) || valid != (line.Text == string(text)) {
			t.Errorf("%.20q has the text %.20q and the raw bytes %.20q", text, line.Text, line.Raw)
		}
		if got.Write(line.Bytes()); !line.Partial {
			got.WriteByte('\n')
		}
		return err
	})
	if err != nil || got.String() != written {
		t.Errorf("got %d bytes %.40q, %v; want %d bytes %.40q", got.Len(), got.String(), err, len(written), written)
	}
}
