// Package repo checks the repository as a whole: its layout, what its programs link, and its pages.
package repo

import (
	"log"
	"os"
	"testing"
)

// TestMain runs the tests in the repository's root, to which all their paths are relative.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
