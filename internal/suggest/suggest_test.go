package suggest

import (
	"strings"
	"testing"
)

func TestNearest(t *testing.T) {
	known := strings.Fields("up down create save status get set volumes keep-old secretKey TAG")
	for word, want := range map[string]string{
		"craete": "create", "sav": "save", "gte": "get", "Status": "status", "vol": "volumes", "old": "keep-old",
		"tag": "TAG", "secret": "secretKey", "status-page": "status", "backup": "",
		"join": "", "ls": "", "x": "", "": "", "frobnicate": "",
	} {
		if got := Nearest(word, known); got != want {
			t.Errorf("%q: %q, want %q", word, got, want)
		}
	}
}
