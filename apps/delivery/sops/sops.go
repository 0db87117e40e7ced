// Package sops decrypts the files that SOPS has encrypted for age recipients: YAML, JSON, dotenv and binary.
// It stands in for github.com/getsops/sops, which links the SDK of every cloud. Package render calls it.
package sops

import (
	"bytes"
	"errors"
	"regexp"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// ErrNoKey says that none of the identities is a recipient of a file.
var ErrNoKey = errors.New("no age key fits")

var errChanged = errors.New("it was changed after SOPS encrypted it: " +
	"take the change back, or open it with `sops --ignore-mac` and save it")

// File is a decrypted file.
type File struct {
	// Content is in the file's own format. It has no comments.
	Content []byte
	// Secrets are the values that were encrypted, so that they can be kept out of messages.
	Secrets []string
}

var (
	dotenvMAC = regexp.MustCompile(`(?m)^sops_mac=ENC\[`)
	iniMAC    = regexp.MustCompile(`(?ms)^\[sops\]$.*^mac *= *ENC\[`)
	treeMAC   = regexp.MustCompile(`(?ms)(^sops|"sops")\s*:.*\bmac"?\s*:\s*["']?ENC\[`)
	anyMAC    = regexp.MustCompile(`mac\\?"?\s*[:=]\s*\\?["']?ENC\[`)
	anyValue  = regexp.MustCompile(`(?m)^[^#\n]*ENC\[AES256_GCM,data:\S*,iv:\S+,tag:\S+,type:\w+\]`)
)

// Encrypted tells whether content has the metadata of SOPS, or its values although that was lost.
func Encrypted(content []byte) bool {
	text := document.Text(content)
	if !bytes.Contains(text, []byte(valuePrefix)) {
		return false
	}
	if dotenvMAC.Match(text) || iniMAC.Match(text) || !anyMAC.Match(text) && anyValue.Match(text) {
		return true
	}
	if !treeMAC.Match(text) {
		return false
	}
	documents, err := document.Parse(text)
	for _, top := range documents { // and not a ConfigMap that has such a file
		if document.Field(document.Field(top, metadataKey), "mac") != nil {
			return true
		}
	}
	return err != nil
}

// Decrypt decrypts a file that is Encrypted, and checks its MAC. The name tells a JSON file from a binary one.
// No error has any of the plaintext.
func Decrypt(name string, content []byte, identities []age.Identity) (*File, error) {
	switch text := document.Text(content); {
	case !anyMAC.Match(text):
		return nil, errors.New("it has values that SOPS has encrypted, and has lost the metadata that decrypts them: " +
			"take the change back, or encrypt it anew")
	case dotenvMAC.Match(text):
		// SOPS takes the CR of a CRLF for part of the value, so the MAC covers those that were there before it ran.
		if file, err := decryptDotenv(string(content), identities); err == nil {
			return file, nil
		}
		return decryptDotenv(string(text), identities)
	case iniMAC.Match(text):
		return nil, errors.New("SOPS's INI format is not supported: encrypt it with `--input-type binary --output-type json`")
	default:
		return decryptTree(name, text, identities)
	}
}
