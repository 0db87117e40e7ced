package cli

import (
	"io"
	"os"

	"golang.org/x/term"
)

// columns is the width of the terminal that w is, or 0 if it is none or cannot move its cursor.
func columns(w io.Writer) int {
	file, ok := w.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return 0
	}
	width, _, err := term.GetSize(int(file.Fd()))
	if err != nil {
		return 0
	}
	return width
}
