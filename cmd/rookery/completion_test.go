package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// What a shell may offer at the first word, and behind verbs of ours.
func TestCompletion(t *testing.T) {
	for _, c := range []struct {
		typed string
		want  []string
	}{
		{"st", []string{"status"}},
		{"ex", []string{"exec", "explain", "expose"}},
		{"-n shop get", []string{"get"}},
		{"peers r", []string{"remove"}},
		{"-n shop roll", []string{"rollout"}},
		{"volumes synchronous data o", []string{"on", "strict", "off", "default"}}, // the shell picks
		{"completion z", []string{"zsh"}},
	} {
		root := rootCommand()
		var out, errs bytes.Buffer
		root.SetOut(&out)
		root.SetErr(&errs)
		if err := complete(t.Context(), root, append([]string{"__complete"}, strings.Fields(c.typed)...)); err != nil {
			t.Fatalf("%s: %v %s", c.typed, err, errs.String())
		}
		var got []string
		for line := range strings.Lines(out.String()) {
			if word, _, _ := strings.Cut(strings.TrimSpace(line), "\t"); !strings.HasPrefix(word, ":") {
				got = append(got, word)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s completes to %q, want %q", c.typed, got, c.want)
		}
	}
}
