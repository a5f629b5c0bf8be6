package bytesize

import "testing"

func TestLimitRoundsUpToAFamiliarSize(t *testing.T) {
	for n, want := range map[int64]string{1: "16M", 50 << 20: "64M", 384 << 20: "384M", 385 << 20: "448M", 1000 << 20: "1G", 5<<30 + 1: "6G"} {
		if got := Limit(n); got != want {
			t.Errorf("Limit(%d) = %s, want %s", n, got, want)
		}
	}
}
