package main

import (
	"strings"
	"testing"
)

func TestTheQRCodeOfALinkFitsATerminal(t *testing.T) {
	var out strings.Builder
	err := drawQR(&out, "https://192.168.100.100:6443/console/#link=ABCDEFGHIJKLMNOPQRSTUVWXYZ")
	lines := strings.Split(out.String(), "\n")
	if err != nil || len(lines) > 24 || !strings.Contains(lines[2], "m    █▀▀▀▀▀█ ") {
		t.Errorf("%v:\n%s", err, &out)
	}
}
