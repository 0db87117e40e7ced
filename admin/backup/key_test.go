package backup

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unicode/utf16"

	"filippo.io/age"
)

const sshKey = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXk=\n-----END OPENSSH PRIVATE KEY-----\n"

func fileKey(t *testing.T, text string) (*Key, error) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadKey(path)
}

func inUTF16(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(bom + text)) {
		out = binary.LittleEndian.AppendUint16(out, unit)
	}
	return string(out)
}

// opens tells with which kind of key a file opens a backup that key has encrypted.
func opens(t *testing.T, key *Key, file string) (string, error) {
	var buf bytes.Buffer
	if err := (&Backup{}).Write(&buf, key); err != nil {
		t.Fatal(err)
	}
	other, err := fileKey(t, file)
	if err != nil {
		return "", err
	}
	b, err := Read(&buf, other)
	if err != nil {
		return "", err
	}
	return b.OpenedWith, nil
}

func pairs(t *testing.T) (secret, public string, pq *age.HybridIdentity) {
	//lint:ignore SA1019 users have such keys
	id, err := age.GenerateX25519Identity()
	if err == nil {
		pq, err = age.GenerateHybridIdentity()
	}
	if err != nil {
		t.Fatal(err)
	}
	return id.String(), id.Recipient().String(), pq
}

func TestKeyFiles(t *testing.T) {
	secret, public, pq := pairs(t)
	keygen := "# created: today\r\n# public key: " + public + "\r\n" + secret + "\r\n"
	for _, tt := range []struct{ file, kind, opener string }{
		{publicLabel + public + "\n", "the age public key " + public, secret},
		{bom + public, "the age public key", secret},
		{"# public key: " + public, "the age public key", secret},
		{inUTF16(publicLabel + public + "\r\n"), "the age public key", inUTF16(keygen)},
		{bom + keygen, "the age secret key of " + public, secret},
		{`key: "` + secret + `"`, "the age secret key", secret},
		{pq.Recipient().String(), "the age public key age1pq1", pq.String()},
		{bom + "correct horse\r\n", "a passphrase", "correct horse"},
		{inUTF16("grüße\r\n"), "a passphrase", "grüße"},
		{"#secret\n", "a passphrase", "#secret"},
		{inUTF16("#secret\r\n"), "a passphrase", "#secret"},
		{bom + "# for the shop\r\n#secret\r\n", "a passphrase", "#secret"},
		{"#for the shop\ncorrect horse\n", "a passphrase", "correct horse"},
		{"correct horse\nfor the shop\n", "a passphrase (the first line", "correct horse"},
	} {
		key, err := fileKey(t, tt.file)
		if err != nil || key.CanEncrypt() != nil || !strings.HasPrefix(key.String(), tt.kind) {
			t.Errorf("%q is %v, %v, %v; want %s", tt.file, key, err, key.CanEncrypt(), tt.kind)
			continue
		}
		if key, err = key.ForReadBack(); err != nil || key.Public() {
			t.Fatalf("%q cannot read back: %v", tt.file, err)
		}
		if with, err := opens(t, key, tt.opener); err != nil || strings.Contains(with, "earlier") {
			t.Errorf("%q is opened with %s, %v", tt.file, with, err)
		}
	}
	for file, want := range map[string]string{
		sshKey: "an SSH key", "ssh-ed25519 AAAAC3Nza me@home": "an SSH key", "Bag Attributes\n-----BEGIN PRIVATE KEY-----\n": "PEM",
		"AGE-PLUGIN-YUBIKEY-1QQQ": "needs a plugin", publicLabel + public[:50]: "damaged", secret[:50]: "damaged",
		"apiVersion: v1\nkind: Config\n": "YAML", "\x8f\x01abcdefghij\n\xfe\x02": "binary", "abc\ndef": "too short",
		"Rookery backup password:\nsecret": "a title",
		"# write it here\n":                "has no key", "": "has no key", public + "\n" + pq.Recipient().String(): "cannot encrypt",
	} {
		key, err := fileKey(t, file)
		if err == nil {
			err = (&Backup{}).Write(&bytes.Buffer{}, key)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret[20:40]) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}

// Earlier versions made the first line of these files the passphrase.
func TestFormerPassphrasesOpen(t *testing.T) {
	secret, public, _ := pairs(t)
	for _, tt := range []struct{ made, opened, with string }{
		{sshKey, sshKey, "earlier versions"},
		{publicLabel + public, publicLabel + public, "earlier versions"},
		{publicLabel + public, secret, "earlier versions"},
		{bom + public, secret, "earlier versions"},
		{bom + "# created: today\n" + secret, bom + "# created: today\n" + secret, "earlier versions"},
		{bom + "correct horse", bom + "correct horse", "a passphrase"},
		{bom + "#secret\r\n", bom + "#secret\r\n", "a passphrase"},
		{inUTF16("#secret\r\n"), inUTF16("#secret\r\n"), "a passphrase"},
		{bom + "# my secret\r\n", bom + "# my secret\r\n", "earlier versions"},
		{inUTF16("# my secret\r\n"), inUTF16("# my secret\r\n"), "earlier versions"},
		{inUTF16("horse\r\n"), inUTF16("horse\r\n"), "a passphrase"},
	} {
		r, err := age.NewScryptRecipient(firstLine(tt.made))
		if err != nil {
			t.Fatal(err)
		}
		r.SetWorkFactor(2)
		if with, err := opens(t, &Key{recipients: []age.Recipient{r}}, tt.opened); err != nil || !strings.Contains(with, tt.with) {
			t.Errorf("made with %q, opened with %q: %s, %v", tt.made, tt.opened, with, err)
		}
	}
}

func TestScanTakesLittleMemory(t *testing.T) {
	large := make([]byte, 100<<20)
	for want, b := range map[string]Backup{"": {State: large}, "identity.json: it has 100 MiB": {Identity: large}} {
		var file bytes.Buffer
		if err := b.Write(&file, nil); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got, err := Scan(&file, nil, Visitor{})
		runtime.ReadMemStats(&after)
		if want == "" && (err != nil || got.StateBytes != 100<<20) ||
			want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
		if took := after.TotalAlloc - before.TotalAlloc; took > 30<<20 {
			t.Errorf("it took %d MiB", took>>20)
		}
	}
}

func TestIsScheduled(t *testing.T) {
	for _, key := range []*Key{nil, {}} {
		for _, scheduled := range []bool{false, true} {
			name := Info{Cluster: "ab", Scheduled: scheduled}.Name(key)
			if IsScheduled("ab", name) != scheduled || IsScheduled("cd", name) || !IsOf("ab", name) {
				t.Errorf("%s is taken for something else", name)
			}
		}
	}
}
