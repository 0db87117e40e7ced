package main

import (
	"fmt"
	"image"
	"image/color"
	"io"
	"strings"

	"github.com/boombuler/barcode/qr"
)

// drawQR draws text as a QR code, two rows a line, black on white whatever the terminal's colours are.
func drawQR(w io.Writer, text string) error {
	code, err := qr.Encode(text, qr.L, qr.Auto)
	if err != nil {
		return fmt.Errorf("make a QR code: %w", err)
	}
	dark := func(x, y int) int {
		if image.Pt(x, y).In(code.Bounds()) && code.At(x, y) == color.Black {
			return 1
		}
		return 0
	}
	var out strings.Builder
	all := code.Bounds().Inset(-4) // the quiet zone that scanners need
	for y := all.Min.Y; y < all.Max.Y; y += 2 {
		out.WriteString("\x1b[30;107m")
		for x := all.Min.X; x < all.Max.X; x++ {
			out.WriteRune([]rune(" ▀▄█")[dark(x, y)+2*dark(x, y+1)])
		}
		out.WriteString("\x1b[0m\n")
	}
	_, err = io.WriteString(w, out.String())
	return err
}
