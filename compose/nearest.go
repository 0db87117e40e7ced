package compose

import (
	"strings"

	"github.com/agext/levenshtein"
)

// Nearest returns the first of the known words that a misspelt one is closest to; "" if none is close.
func Nearest(word string, known []string) (nearest string) {
	limit := 2
	for _, name := range known {
		if distance := levenshtein.Distance(strings.ToLower(word), name, nil); distance <= limit {
			nearest, limit = name, distance-1
		}
	}
	return nearest
}
