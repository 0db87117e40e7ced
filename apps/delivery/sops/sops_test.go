package sops

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// The files in testdata/encrypted were made by the real sops, with testdata/record.sh.

func fixture(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func testKeys(t *testing.T) []age.Identity {
	t.Helper()
	//lint:ignore SA1019 users have such keys
	other, _ := age.GenerateX25519Identity()
	keys, err := age.ParseIdentities(bytes.NewReader(fixture(t, "test.agekey")))
	if err != nil {
		t.Fatal(err)
	}
	return append([]age.Identity{other}, keys...)
}

func values(t *testing.T, content []byte) (all []map[string]any) {
	t.Helper()
	documents, err := document.Parse(content)
	if err != nil {
		t.Fatalf("%v in\n%s", err, content)
	}
	for _, top := range documents {
		value, err := document.Map(top)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, value)
	}
	return all
}

func TestDecryptsWhatSOPSEncrypted(t *testing.T) {
	for _, name := range []string{
		"secret.yaml", "partial.secret.yaml", "whole.secret.yaml", "types.yaml", "values.json", "data.json", "app.env", "key.bin",
	} {
		t.Run(name, func(t *testing.T) {
			plain := fixture(t, "plain/"+strings.NewReplacer("partial.", "", "whole.", "").Replace(name))
			stored := fixture(t, "encrypted/"+name)
			fromWindows := append([]byte("\ufeff"), bytes.ReplaceAll(stored, []byte("\n"), []byte("\r\n"))...)
			for _, encrypted := range [][]byte{stored, fromWindows} {
				if !Encrypted(encrypted) || Encrypted(plain) {
					t.Fatal("Encrypted does not tell the two apart")
				}
				file, err := Decrypt(name, encrypted, testKeys(t))
				if err != nil {
					t.Fatal(err)
				}
				same := bytes.Equal(file.Content, bytes.TrimPrefix(plain, []byte("# A comment\n")))
				if strings.HasSuffix(name, ".yaml") || strings.HasSuffix(name, ".json") {
					same = reflect.DeepEqual(values(t, file.Content), values(t, plain))
				}
				if !same || len(file.Secrets) == 0 {
					t.Fatalf("got %q with %d secrets, want %q", file.Content, len(file.Secrets), plain)
				}
			}
		})
	}
}

func TestADotenvThatHadCRLFWhenItWasEncrypted(t *testing.T) {
	file, err := Decrypt("crlf.env", fixture(t, "encrypted/crlf.env"), testKeys(t))
	if err != nil || string(file.Content) != "A=secret\r\nB_unencrypted=x\r\n" {
		t.Fatalf("got %q, %v", file, err)
	}
}

func TestAChangedFileIsRefused(t *testing.T) {
	for _, c := range []struct{ name, file, old, new string }{
		{"a plain value", "secret.yaml", `name: db`, "name: other"},
		{"a removed value", "secret.yaml", ` +pin: .*\n`, ""},
		{"a renamed key", "secret.yaml", `pin:`, "pan:"},
		{"a replaced value", "partial.secret.yaml", `pin: .*`, `pin: "1234"`},
		{"a removed document", "secret.yaml", `(?s)\n---\n.*`, ""},
		{"the setting of the MAC", "partial.secret.yaml", `mac_only_encrypted: true`, "mac_only_encrypted: false"},
		{"the time", "types.yaml", `lastmodified: "2`, `lastmodified: "1`},
		{"no nonce", "types.yaml", `iv:[^,]*`, "iv:="},
		{"a plain value before CRLF", "crlf.env", `=x\r`, "=y\r"},
		{"an added variable", "app.env", `^`, "ADDED=1\n"},
	} {
		changed := regexp.MustCompile(c.old).ReplaceAll(fixture(t, "encrypted/"+c.file), []byte(c.new))
		if _, err := Decrypt(c.file, changed, testKeys(t)); !errors.Is(err, errChanged) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestWhatCannotBeDecryptedSaysWhy(t *testing.T) {
	for _, keys := range [][]age.Identity{nil, testKeys(t)[:1]} {
		for _, name := range []string{"secret.yaml", "app.env"} {
			_, err := Decrypt(name, fixture(t, "encrypted/"+name), keys)
			if !errors.Is(err, ErrNoKey) || !strings.Contains(err.Error(), "for age1") {
				t.Errorf("%s without its key: %v", name, err)
			}
		}
	}
	joined := bytes.Join([][]byte{fixture(t, "encrypted/secret.yaml"), fixture(t, "encrypted/types.yaml")}, []byte("---\n"))
	for want, content := range map[string][]byte{"INI": fixture(t, "encrypted/app.ini"), "not encrypted together": joined} {
		if _, err := Decrypt("file", content, testKeys(t)); !Encrypted(content) || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAManifestThatCarriesAnEncryptedFileIsNotEncrypted(t *testing.T) {
	carried := bytes.ReplaceAll(fixture(t, "encrypted/data.json"), []byte("\n"), []byte("\n    "))
	if Encrypted(append([]byte("kind: ConfigMap\ndata:\n  file: |\n    "), carried...)) {
		t.Error("it is taken for encrypted")
	}
}
