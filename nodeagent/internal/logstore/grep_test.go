package logstore

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLiteralsNeverHideAMatch(t *testing.T) {
	atoms := rapid.SampledFrom([]string{
		"a", "Z", "ks", "ab", "é", "É", "@", `\[`, ".", `\d`, "[ab]", "(ab|Zé)", "(a|)", "b*", "(ks)+", "(ab)?", "a{2}", "^", "$", "|", "(?i)", "(?-i)", `\x{fffd}`,
	})
	words := rapid.SampledFrom([]string{"a", "A", "b", "B", "z", "Z", "ks", "KS", "\u212a\u017f", "é", "É", "@", "[", "`", "{", "1", " ", "\xff"})
	rapid.Check(t, func(t *rapid.T) {
		p, err := compilePattern(strings.Join(rapid.SliceOfN(atoms, 1, 5).Draw(t, "pattern"), ""))
		if err != nil {
			t.Fatal(err)
		}
		var data []byte
		var want []string
		for range 20 {
			line := strings.Join(rapid.SliceOfN(words, 0, 8).Draw(t, "line"), "")
			if data = append(data, line+"\n"...); p.MatchString(line) {
				want = append(want, line)
			}
		}
		var got []string
		for _, line := range p.candidates(data) {
			if p.Match(line) {
				got = append(got, string(line))
			}
		}
		if len(p.literals) > 0 && !slices.Equal(got, want) {
			t.Errorf("with the literals %q, got %q, want %q", p.literals, got, want)
		}
	})
}

func TestCommonSearchesHaveLiterals(t *testing.T) {
	for expression, want := range map[string]string{
		"order 4711": `["order 4711"]`, "(?i)Timeout": `["timeout"]`, "panic|refused": `["panic" "refused"]`, `^\d+ status=5\d\d`: `[" status=5"]`, `a|\d`: `[]`,
	} {
		p, err := compilePattern(expression)
		must(t, err)
		if got := fmt.Sprintf("%q", p.literals); got != want {
			t.Errorf("%s: got %s, want %s", expression, got, want)
		}
	}
}

// The log has several blocks, archived and live files, and lines that span records.
func TestSearchAndTailAgreeWithReadingEveryLine(t *testing.T) {
	n := newNode(t)
	s := n.start(originOf("shop/web.1.a"), tasklog.Options{Size: 700 << 10})
	var lines []string
	for i := range 30_000 {
		text := fmt.Sprintf("line %d of the log, which is Fine", i)
		if i%7000 == 3 {
			text = strings.Repeat("x", tasklog.MaxText-3) + fmt.Sprintf("needle %d", i) + strings.Repeat("y", 40_000)
		}
		lines = append(lines, text)
	}
	for chunk := range slices.Chunk(lines, 5000) {
		must(t, s.Copy(strings.NewReader(strings.Join(chunk, "\n")+"\n"), false))
		n.holdRotated(n.tracked()[0])
	}
	for _, expression := range []string{"", "needle", `^line \d*77 `, "(?i)9 OF.*fine", `^\D+$|[7-8]{4}`, "absent", " o "} {
		re := regexp.MustCompile(expression)
		matching := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !re.MatchString(line) })
		for _, tail := range []int{-1, 2, 9000} {
			want := matching
			if tail >= 0 {
				want = want[max(len(want)-tail, 0):]
			}
			if got, _ := n.read(swarm.LogQuery{Stacks: shop, Grep: expression, Tail: tail}); !slices.Equal(got, want) {
				t.Errorf("%q with tail %d: got %d lines, want %d", expression, tail, len(got), len(want))
			}
		}
	}
}

func TestAFollowedSearchKeepsTheStreamsApart(t *testing.T) {
	var got []string
	take, err := Grep("needle", func(line swarm.LogLine) error {
		got = append(got, string(line.Text))
		return nil
	})
	must(t, err)
	for _, line := range []swarm.LogLine{
		{Text: []byte("a nee"), Part: true}, {Text: []byte("dle on stderr"), Stderr: true}, {Text: []byte("dle")}, {Text: []byte("hay")},
	} {
		must(t, take(line))
	}
	if !slices.Equal(got, []string{"a needle"}) {
		t.Errorf("got %q", got)
	}
}
