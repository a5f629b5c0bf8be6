package stack

import "testing"

func TestPortPairsAreParsed(t *testing.T) {
	for text, want := range map[string][2]uint16{
		"80": {80, 80}, "8080:80/tcp": {8080, 80}, ":80": {0, 80}, "": {}, "0": {}, "80:": {}, "65536": {}, "53/udp": {}, "1:2:3": {},
	} {
		if local, remote, err := parsePortPair(text); [2]uint16{local, remote} != want || (err != nil) != (want[1] == 0) {
			t.Errorf("%q: %d, %d, %v", text, local, remote, err)
		}
	}
}
