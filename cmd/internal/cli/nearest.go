package cli

import "github.com/rundigitalplatform/rookery/internal/suggest"

// Nearest returns the known word that a mistyped one most likely stands for, or "" if none is close.
// Of several that are equally close it returns the first.
func Nearest(word string, known []string) string { return suggest.Nearest(word, known) }
