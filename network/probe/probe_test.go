package probe

import (
	"fmt"
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	r := strings.Repeat
	cut := "." + r("x", 8)
	// ".": answered; "x": lost; "l": answered after the next round; "!": all answers arrive.
	for name, c := range map[string]struct {
		probes    string
		unreached bool
	}{
		"starting":          {r("x", 29), false},
		"started late":      {r("x", 25) + ".x", false},
		"never answers":     {r("x", 30), true},
		"a short gap":       {"." + r("x", 7), false},
		"cut":               {cut, true},
		"a little lossy":    {r("....x", 40), false},
		"very lossy":        {r(".x", 8), true},
		"flapping":          {r(".....xxxxx", 2) + ".....", true},
		"slow":              {r("l", 100), false},
		"held up, not lost": {cut + "!", false},
		"not yet steady":    {cut + r(".", 15), true},
		"steady":            {cut + r(".", 22), false},
		"steady and slow":   {cut + r("l", 22), false},
		"relapsed":          {r(cut+r(".", 40), 2), true},
		"relapsed, steady":  {r(cut+r(".", 62), 2), false},
	} {
		var l Link
		for _, fate := range c.probes {
			n := l.Send()
			if fate == '.' {
				l.Answer(n)
			}
			for i := n; fate == '!' && i > 0; i-- {
				l.Answer(i)
			}
			if l.Judge(); fate == 'l' {
				l.Answer(n)
			}
		}
		if l.unreached != c.unreached {
			t.Errorf("%s: unreached is %t", name, l.unreached)
		}
	}
}

func TestDetours(t *testing.T) {
	for said, want := range map[string]string{ // "ab": a does not reach b
		"": "map[]", "ab": "map[b:c]", "ba": "map[b:c]", "bc": "map[]", "ab cb": "map[b:d]", "ab ac": "map[b:d c:d]",
		"ab cb db": "map[]", "ab ac ad": "map[]",
	} {
		unreached := map[string][]string{}
		for _, pair := range strings.Fields(said) {
			unreached[pair[:1]] = append(unreached[pair[:1]], pair[1:])
		}
		if got := fmt.Sprint(Detours("a", []string{"b", "c", "d"}, unreached)); got != want {
			t.Errorf("%s: %s, want %s", said, got, want)
		}
	}
}
