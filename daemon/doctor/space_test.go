package doctor

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

func TestLowSpaceMessage(t *testing.T) {
	for _, test := range []struct {
		free, inodes int64
		want         string
	}{
		{50 << 30, 900, ""},
		{2 << 30, 900, ""},
		{2<<30 - 1, 900, "less than " + bytesize.Text(2<<30) + " free on /data"},
		{1<<30 + 5, 900, "less than " + bytesize.Text(2<<30) + " free on /data"},
		{300 << 20, 900, "less than " + bytesize.Text(512<<20) + " free on /data"},
		{0, 900, "less than " + bytesize.Text(1<<20) + " free on /data"},
		{50 << 30, 10, "almost no inodes are free on /data"},
	} {
		if got := lowSpaceMessage("/data", test.free, test.inodes, 1000); got != test.want {
			t.Errorf("%d bytes and %d inodes: got %q, want %q", test.free, test.inodes, got, test.want)
		}
	}
}
