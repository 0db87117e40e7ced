package cli

import "github.com/rundigitalplatform/rookery/internal/printable"

// Printable makes text of pods, users or other machines one line that a terminal shows and does not obey. White space
// becomes a space; control characters and those that reorder text are written as Go writes them: \x1b.
func Printable(s string) string { return printable.Line(s) }
