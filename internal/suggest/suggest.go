// Package suggest finds the word for "did you mean": of verbs, flags, settings, annotations and keys alike.
package suggest

import (
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

// Nearest returns the known word that a mistyped one most likely stands for, or "" if none is close.
// Case does not count. A misspelling goes before a word that lacks a part, or has one too many.
// Of several that are equally close it returns the first.
func Nearest(word string, known []string) string {
	word = strings.ToLower(word)
	best, limit := "", min(max(1, (len(word)+1)/3), 3)
	for _, candidate := range known {
		if d := distance(word, strings.ToLower(candidate)); d <= limit && d < len(word) {
			best, limit = candidate, d-1
		}
	}
	if best != "" || len(word) < 3 {
		return best
	}
	for _, matches := range []func(string, string) bool{strings.HasPrefix, strings.HasSuffix, overlaps} {
		if i := slices.IndexFunc(known, func(k string) bool { return matches(strings.ToLower(k), word) }); i >= 0 {
			return known[i]
		}
	}
	return ""
}

// overlaps tells whether one word is in the other, and too long to be there by chance.
func overlaps(a, b string) bool {
	return min(len(a), len(b)) >= 5 && (strings.Contains(a, b) || strings.Contains(b, a))
}

// distance is Levenshtein's, except that two swapped letters are one mistake.
func distance(a, b string) int {
	d := levenshtein.Distance(a, b, nil)
	if d == 2 && slices.Equal(slices.Sorted(slices.Values([]rune(a))), slices.Sorted(slices.Values([]rune(b)))) {
		return 1
	}
	return d
}
