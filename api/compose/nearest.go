package compose

import "github.com/rundigitalplatform/rookery/internal/suggest"

// Nearest returns the first of the known words that a misspelt one is closest to; "" if none is close.
func Nearest(word string, known []string) string { return suggest.Nearest(word, known) }
